//! Tests the parsing of valid and invalid responses from a backend.

use super::*;

fn success(data: &str) -> String {
    format!(r#"{{"status":"success","data":{data}}}"#)
}

#[test]
fn parses_every_result_type_and_rejects_malformed_results() {
    let read = |kind: &str, result: &str| {
        query_result(&success(&format!(r#"{{"resultType":"{kind}","result":{result}}}"#)))
            .map(|(query_result, _)| query_result)
    };
    let scalar = Answer::Scalar { time_ms: 5_250, value: f64::INFINITY };
    assert_eq!(read("scalar", r#"[5.25,"+Inf"]"#), Ok(scalar));
    let text = Answer::Text { time_ms: -1_000, value: "x\n".to_owned() };
    assert_eq!(read("string", r#"[-1,"x\n"]"#), Ok(text));
    let labels = Labels::new([("__name__", "a"), ("b", "c")]);
    let sample = InstantSample { labels, time_ms: 1, value: Sample::Float(2.0) };
    let vector = r#"[{"metric":{"__name__":"a","b":"c"},"value":[0.001,"2"]}]"#;
    assert_eq!(read("vector", vector), Ok(Answer::Vector(vec![sample])));
    let matrix = r#"[{"metric":{},"values":[[1,"NaN"],[2,"1e+300"]],
        "histograms":[[3,{"count":"3","sum":"4.5","buckets":[[0,"1","2","1"],[0,"2","4","2"]]}]]}]"#;
    let Ok(Answer::Matrix(series)) = read("matrix", matrix) else { panic!("no matrix") };
    assert!(series[0].floats[0].1.is_nan() && series[0].floats[1] == (2_000, 1e300));
    let (time, histogram) = &series[0].histograms[0];
    assert_eq!((*time, histogram.count(), histogram.sum()), (3_000, 3.0, 4.5));
    assert_eq!(histogram.buckets().len(), 2);
    for (kind, result) in [
        ("scalar", "[5]"),
        ("scalar", r#"["5","6"]"#),
        ("vector", "[5]"),
        ("vector", r#"[{"metric":{}}]"#),
        ("matrix", r#"[{"metric":{},"values":[[2,"1"],[1,"1"]]}]"#),
        ("matrix", r#"[{"metric":{},"values":[[1,"x"]]}]"#),
        ("vector", r#"[[{},[1,"2"],null,[],[]]]"#),
        ("other", "[]"),
    ] {
        assert!(read(kind, result).is_err(), "{kind} {result}");
    }
}

#[test]
fn responses_of_the_wrong_shape_are_rejected() {
    let result = success(r#"{"resultType":"vector","result":[{"anything":[1]}]}"#);
    let (list, object) = (success(r#"["a"]"#), success(r#"{"a":{}}"#));
    assert!(Shape::QueryResult.check(&result).is_ok() && Shape::List.check(&list).is_ok());
    assert!(Shape::Object.check(&object).is_ok());
    assert!(Shape::QueryResult.check(&list).is_err() && Shape::List.check(&object).is_err());
    for text in [
        "",
        "<html>",
        "{}",
        r#"{"status":"success"}"#,
        r#"{"status":"error","errorType":"bad_data","error":"x"}"#,
        r#"{"status":"success","data":["a"]"#,
        r#"{"status":"success","data":["a"]} x"#,
        r#"["success",["a"],"",""]"#,
    ] {
        assert!(Shape::List.check(text).is_err(), "{text}");
    }

    assert!(query_result(&success(r#"["scalar",[1,"2"]]"#)).is_err());
    let parsed = error(r#"{"status":"error","errorType":"bad_data","error":"x"}"#);
    assert_eq!(parsed, Some(("bad_data".to_owned(), "x".to_owned())));
    assert_eq!(error(r#"{"error":"x"}"#), None);
}

#[test]
fn rejects_a_response_that_needs_too_much_memory_to_parse() {
    // Each of the 1,001 entries would copy the 100 kB metric name.
    let entries = r#"{"type":"gauge"},"#.repeat(1_000);
    let text = success(&format!(r#"{{"{}":[{entries}{{"type":"gauge"}}]}}"#, "x".repeat(100_000)));
    let error = metadata(&text).map(drop).unwrap_err();
    assert!(error.starts_with("the input expands to more than "), "{error}");
}
