//! A plugin that has a global struct stays loaded.
//!
//! Linking a real plugin against this library takes long. The plugin here only has the memory of
//! the struct's node, and the test does what the plugin's constructor would.

use std::ffi::CString;
use std::path::Path;
use std::process::Command;
use std::sync::atomic::{AtomicBool, Ordering::SeqCst};
use tachometer::__derive::Node;
use tachometer::Registry;
use test_support::{manual_engine, run_isolated};

#[test]
fn an_engine_starts_after_dlclose() {
    run_isolated(|| {
        let folder = Path::new(env!("CARGO_TARGET_TMPDIR"));
        let (source, library) = (folder.join("plugin.c"), folder.join("libplugin.so"));
        let definition = format!("_Alignas(16) char node[{}];\n", size_of::<Node>());
        std::fs::write(&source, definition).unwrap();
        let mut compiler = Command::new("cc");
        compiler.args(["-shared", "-fPIC", "-o"]).args([&library, &source]);
        assert!(compiler.status().unwrap().success());

        static IS_REGISTERED: AtomicBool = AtomicBool::new(false);
        let library = CString::new(library.to_str().unwrap()).unwrap();
        // SAFETY: the library has no code, and `node` has the size and alignment of a `Node`.
        unsafe {
            let plugin = libc::dlopen(library.as_ptr(), libc::RTLD_NOW);
            assert!(!plugin.is_null());
            let node = libc::dlsym(plugin, c"node".as_ptr()).cast::<Node>();
            node.write(Node::new(|| IS_REGISTERED.store(true, SeqCst)));
            (*node).link();
            libc::dlclose(plugin);
        }
        let _engine = manual_engine(Registry::global());
        assert!(IS_REGISTERED.load(SeqCst));
    });
}
