//! Fixed workloads for which the history once differed from the model. See [`run`] for the meaning
//! of the phases and ranges.

use super::{Event, Phase, run, settings};

/// The files of the finest tier must reach back to the start of the tier's span.
#[test]
fn a_window_as_long_as_the_finest_tier_is_exact_after_a_restart() {
    let phases = vec![
        Phase { snapshots: 284, interval_ms: 1000, max_updates: 0, event: Event::None },
        Phase { snapshots: 165, interval_ms: 7000, max_updates: 0, event: Event::Wall(-7000) },
        Phase { snapshots: 1, interval_ms: 1000, max_updates: 0, event: Event::Restart },
    ];
    let path = format!("tachometer-history-span-{}", std::process::id());
    let path = std::env::temp_dir().join(path);
    let ranges: Vec<_> = (0..40).map(|i| (f64::from(i) / 450.0, 0.0)).collect();
    let result = run(settings(256 << 20).directory(&path), phases, 0, 256 << 20, &ranges);
    let _ = std::fs::remove_dir_all(&path);
    result.unwrap();
}

/// The row before a window is the last of its block. It is 121 seconds old, and the next row 114.
#[test]
fn the_row_before_the_span_of_the_finest_tier_stays_in_memory() {
    let phases = vec![
        Phase { snapshots: 155, interval_ms: 0, max_updates: 0, event: Event::None },
        Phase { snapshots: 42, interval_ms: 2544, max_updates: 3, event: Event::Gap(73_894) },
        Phase { snapshots: 55, interval_ms: 7000, max_updates: 1, event: Event::None },
        Phase { snapshots: 37, interval_ms: 1000, max_updates: 0, event: Event::None },
    ];
    // The run takes 603 seconds, so these windows start 108 to 120 seconds before its end.
    let ranges: Vec<_> = (0..20).map(|i| (0.18 + f64::from(i) / 1_000.0, 0.5)).collect();
    run(settings(256 << 20), phases, 15_762_273_849_687_750_482, 256 << 20, &ranges).unwrap();
}

/// The row before a window is the last of its file, and a pause makes it 160 seconds old.
#[test]
fn the_row_before_the_span_of_the_finest_tier_stays_on_disk() {
    let phases = vec![
        Phase { snapshots: 100, interval_ms: 1000, max_updates: 3, event: Event::None },
        Phase { snapshots: 100, interval_ms: 1000, max_updates: 3, event: Event::Gap(60_000) },
        Phase { snapshots: 1, interval_ms: 1000, max_updates: 0, event: Event::Restart },
    ];
    let path = format!("tachometer-history-pause-{}", std::process::id());
    let path = std::env::temp_dir().join(path);
    // The run takes 260 seconds, so these windows start 104 to 117 seconds before its end.
    let ranges: Vec<_> = (40..46).map(|i| (f64::from(i) / 100.0, 0.5)).collect();
    let result = run(settings(256 << 20).directory(&path), phases, 1, 256 << 20, &ranges);
    let _ = std::fs::remove_dir_all(&path);
    result.unwrap();
}

/// A series is reset, and the memory limit drops the snapshots around the reset before a coarser
/// tier has stored one of them. The numbers are a fixed input in the form that
/// `windows_match_the_model` generates.
#[test]
fn windows_match_the_model_at_the_memory_limit() {
    let phases = vec![
        Phase { snapshots: 225, interval_ms: 1000, max_updates: 1, event: Event::None },
        Phase { snapshots: 136, interval_ms: 0, max_updates: 0, event: Event::None },
    ];
    let ranges = [
        (0.9745633937895078, 0.8430314581570579),
        (0.5849899299537642, 0.7360051198757956),
        (1.088188900051421, 0.32225471647586995),
        (0.32800342999452387, 0.7120830777447419),
        (0.15653971889267634, 0.8258749333243354),
        (0.09864134336268858, 0.862858029127812),
        (1.028782133849319, 0.29139133474697876),
        (0.3110863978974501, 0.9838366437262198),
        (0.24694709643413487, 0.1053369990506818),
        (0.9849621315270357, 0.8273913614541755),
        (0.4493128820913405, 0.8799422854700207),
        (0.6703715734724057, 0.5949665300681295),
        (0.41582645133984575, 0.2577654255541343),
        (0.7392124627735183, 0.47286691596724323),
        (0.06877429299548211, 0.5360934377505083),
        (0.6379544125893837, 0.7764819422797089),
        (0.14498149965816656, 0.21381273557715613),
        (0.7610146183622193, 0.11910893546743383),
        (1.0019233314017209, 0.7873912168992409),
        (0.7227276710443252, 0.47468389330132793),
        (0.02120348987317813, 0.4795228776617737),
        (1.042771097930153, 0.0994245935638529),
        (0.712555427583726, 0.8975105580409249),
        (0.8792373689852773, 0.380690835677541),
        (0.18976544732584055, 0.5559636235783673),
        (0.05822757815718528, 0.9179540281743277),
        (0.6923950254523366, 0.212997451478103),
        (0.27559212522943854, 0.9328573136148012),
        (0.5788527797984732, 0.002929979671989703),
        (0.2578480442216697, 0.6332647587139426),
        (0.14487590817887763, 0.964046985514503),
        (0.27325457701274186, 0.7015936281537972),
        (0.047906819168841784, 0.838378343744304),
        (0.4244812129688806, 0.763767840439563),
        (0.886779660542684, 0.4982130339462947),
        (0.35435625818076605, 0.6948683018892979),
        (1.042610410557074, 0.1816300418531663),
        (0.1298434181473934, 0.3869181214521893),
        (0.16541478341011764, 0.039697349144360496),
        (0.38136939195026404, 0.17098117088455594),
    ];
    run(settings(98_304), phases, 16_354_953_994_112_794_588, 98_304, &ranges).unwrap();
}

/// The memory limit drops all rows (stored snapshots) just before a coarser tier's step ends. The
/// numbers are a fixed input in the form that `windows_match_the_model` generates.
#[test]
fn windows_match_the_model_after_all_rows_are_dropped() {
    let phases = vec![
        Phase { snapshots: 302, interval_ms: 1000, max_updates: 1, event: Event::Wall(-7999) },
        Phase { snapshots: 3, interval_ms: 333, max_updates: 3, event: Event::None },
    ];
    let ranges = [
        (1.0598352308822876, 0.292521996781845),
        (0.25424136033178013, 0.2738020142061014),
        (0.7461268562312336, 0.23659784964136937),
        (0.6319428433770278, 0.0579999262657988),
        (0.08505435758232505, 0.5769308507348484),
        (0.9613099758732693, 0.712513827287651),
        (0.7774684440851523, 0.2252860162811159),
        (0.7076599959466754, 0.20911927988138515),
        (0.7152463367561942, 0.5305066329909869),
        (0.7494119113011762, 0.451809755432566),
        (0.30558477824205643, 0.7084066393165641),
        (0.43070724610698014, 0.3620112558470819),
        (0.5820943852127415, 0.8324921558762002),
        (0.6282714088845782, 0.07396316468768381),
        (0.1039014201118441, 0.9642081514369228),
        (0.53907943110871, 0.3585193967126125),
        (0.1630698543093354, 0.650575272902521),
        (0.5574996082110694, 0.13297082028374166),
        (0.47422402010560233, 0.6393174108458637),
        (0.8021438372029673, 0.44305601277869416),
        (0.07491980525142361, 0.9291309967815108),
        (0.7026170785909248, 0.0644179285942059),
        (0.16975453134086513, 0.7594181918777293),
        (0.5253698049069292, 0.6170209477399756),
        (0.3926350359630174, 0.7150693898170504),
        (1.0040260084597745, 0.13876080231087182),
        (0.45403321336832214, 0.14719654557498235),
        (0.6465580067225892, 0.7147043515726582),
        (0.0722239750380135, 0.09079940864693735),
        (1.0034412391979453, 0.6241762291597713),
        (0.9051665005580963, 0.8971779416966024),
        (0.6417185946552627, 0.43173657685745165),
        (0.661911718424003, 0.05663339529474082),
        (0.2271862310236005, 0.9451093970401107),
        (0.21211483943041884, 0.41779241071930484),
        (0.603596531029665, 0.34162338941632026),
        (1.027190645379671, 0.10240476495623722),
        (0.2072731582204705, 0.2558063653824009),
        (0.6525188401429859, 0.7357177662426859),
        (0.06842566115904446, 0.9365906956031038),
    ];
    run(settings(98304), phases, 1410835911302054553, 98304, &ranges).unwrap();
}
