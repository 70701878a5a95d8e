//! Tests that the data model interoperates with the `protobuf` crate.
//!
//! `real13` and `real14` are versions 0.13 and 0.14 of the original `prometheus` crate, and
//! `ours13` and `ours14` are their replacements.

/// Defines a test that sends a message from `$ours` to `$real` and back, as protobuf bytes.
macro_rules! round_trip {
    ($name:ident, $ours:ident, $real:ident, $protobuf:ident) => {
        #[test]
        fn $name() {
            use $ours::core::Collector;
            use $protobuf::Message;
            let opts = $ours::histogram_opts!("h", "Help.", vec![-1.0, 1.0]).const_label("k", "v");
            let histogram = $ours::Histogram::with_opts(opts).unwrap();
            histogram.observe(0.5);
            let mut family = histogram.collect().remove(0);
            family.mut_metric()[0].set_timestamp_ms(-5);

            let bytes = family.write_to_bytes().unwrap();
            let real = $real::proto::MetricFamily::parse_from_bytes(&bytes).unwrap();
            assert_eq!(real.get_metric()[0].get_histogram().get_sample_sum(), 0.5);
            let bytes = real.write_to_bytes().unwrap();
            let returned = $ours::proto::MetricFamily::parse_from_bytes(&bytes).unwrap();
            assert_eq!(returned, family);
            assert!(
                $ours::proto::MetricFamily::parse_from_bytes(&bytes[..bytes.len() - 1]).is_err()
            );
        }
    };
}
round_trip!(version_0_13_exchanges_messages_with_the_original, ours13, real13, protobuf2);
round_trip!(version_0_14_exchanges_messages_with_the_original, ours14, real14, protobuf3);

#[test]
fn fields_have_the_types_of_the_protobuf_crate() {
    let mut family_13 = ours13::proto::MetricFamily::new();
    family_13.set_metric(protobuf2::RepeatedField::from_vec(vec![ours13::proto::Metric::new()]));
    assert_eq!(family_13.take_metric().into_vec().len(), 1);

    let gauge = ours14::proto::Gauge { value: Some(2.0), ..Default::default() };
    let gauge = protobuf3::MessageField::some(gauge);
    let metric_14 = ours14::proto::Metric { gauge, ..Default::default() };
    assert_eq!((metric_14.gauge.value(), metric_14.get_counter().is_none()), (2.0, true));
}

#[test]
fn version_0_14_displays_messages_like_the_original() {
    use ours14::core::Collector;
    use protobuf3::Message;
    let help = "A \"quote\", 'another', \\, \t\r\n\u{1}\u{7f} and é.";
    let opts = ours14::histogram_opts!("h", help, vec![-1.0, 1e21]).const_label("k", "v");
    let histogram = ours14::Histogram::with_opts(opts).unwrap();
    histogram.observe(0.5);
    let mut families = histogram.collect();
    families[0].mut_metric()[0].set_timestamp_ms(-5);
    families.extend(ours14::Counter::new("c", "Help.").unwrap().collect());
    families.push(ours14::proto::MetricFamily::new());
    for ours in families {
        let bytes = ours.write_to_bytes().unwrap();
        let real = real14::proto::MetricFamily::parse_from_bytes(&bytes).unwrap();
        assert_eq!(format!("{ours} {ours:#}"), format!("{real} {real:#}"));
    }
}
