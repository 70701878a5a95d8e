//! A cluster leaves no threads or files after shutdown. The test counts the threads of the process,
//! so it runs in a separate process.
#![cfg(target_os = "linux")]

use std::fs;
use test_support::loopback::wait_until;
use test_support::run_isolated;

use tacho_clusters::raft::cluster::Cluster;
use tacho_clusters::raft::config::{ClusterConfig, LogKind, NODES};
use tacho_clusters::raft::load::Load;

/// Returns the number of threads that write a node's log to disk.
fn log_threads() -> usize {
    let threads = fs::read_dir("/proc/self/task").expect("the threads can be listed");
    let name = |path: std::path::PathBuf| fs::read_to_string(path.join("comm")).unwrap_or_default();
    let names = threads.map(|thread| name(thread.expect("a thread").path()));
    names.filter(|name| name.trim() == "tacho-log").count()
}

#[test]
fn shutdown_leaves_no_threads_or_files() {
    run_isolated(start_and_shut_down);
}

#[tokio::main(worker_threads = 2)]
async fn start_and_shut_down() {
    let config = ClusterConfig::new(LogKind::Disk);
    let cluster = Cluster::start(config).await.expect("the cluster starts");
    let folder = cluster.node_folder(1).expect("the log is on disk");
    let run_dir = folder.parent().expect("all nodes' folder").to_path_buf();
    let load = Load::start(&cluster, 4);
    assert!(load.totals().failed == 0 && run_dir.is_dir());
    // Poll the count, because it lags: a thread names itself only after it starts, and is still
    // listed for a moment after it is joined.
    wait_until("one thread per node", || log_threads() == NODES as usize);
    cluster.kill(2).await.expect("the node stops");
    wait_until("one thread less", || log_threads() == NODES as usize - 1);
    load.stop().await;
    cluster.shutdown().await.expect("the cluster stops");
    wait_until("no thread", || log_threads() == 0);
    assert!(!run_dir.exists());
}
