//! Turns each frozen program into a module of one test binary, because linking is the main cost.
//!
//! A program is a file, or a folder with a `main.rs`. The frozen source is compiled from a copy in
//! which `crate` means the program's module and an added `start` function calls its private `main`.

mod substitutions;

use std::path::{Path, PathBuf};
use std::{env, fs, io};

/// Each release, and the folder of its programs.
const RELEASES: [(&str, &str); 9] = [
    ("7d59e481", "programs"),
    ("018ab02", "018ab02/programs"),
    ("7362652c", "7362652c/programs"),
    ("8fec224c", "8fec224c/programs"),
    ("041370af", "041370af/programs"),
    ("01cf7474", "01cf7474/programs"),
    ("f51e27e1", "f51e27e1/programs"),
    ("c2d01f54", "c2d01f54/programs"),
    ("90aa8470", "90aa8470/programs"),
];

/// This file is compiled against the wrapper in `harness/http_client.rs` instead of plain `ureq`.
const EVENT_STORE_CLIENT: &str = "programs/event_store/client.rs";

/// These implement a trait of openraft 0.10.0-alpha.37 that 0.10.2 has changed. The package of
/// `.ci/openraft-alpha` has them, and no others.
const NEED_OPENRAFT_ALPHA: [&str; 2] = ["openraft_0_10_8fec224c", "plain_openraft_041370af"];

fn main() -> io::Result<()> {
    let out = PathBuf::from(env::var_os("OUT_DIR").ok_or(io::ErrorKind::NotFound)?);
    let (mut modules, mut list) = (String::new(), String::new());
    for (release, source) in RELEASES {
        println!("cargo::rerun-if-changed={source}");
        for program in entries(Path::new(source))? {
            let name = program.file_stem().unwrap_or_default().to_string_lossy();
            let module = format!("{name}_{release}");
            let has_alpha = env!("CARGO_PKG_NAME") == "openraft-alpha";
            if NEED_OPENRAFT_ALPHA.contains(&&*module) != has_alpha {
                continue;
            }
            let folder = out.join(&module);
            fs::create_dir_all(&folder)?;
            let files = if program.is_dir() { entries(&program)? } else { vec![program.clone()] };
            for file in files {
                let is_root = file == program || file.ends_with("main.rs");
                let copy = if is_root { Path::new("mod.rs") } else { &file };
                let copy = folder.join(copy.file_name().unwrap_or_default());
                fs::write(copy, adapt_source(&file, &module, is_root)?)?;
            }
            modules += &format!("pub mod {module};\n");
            list += &format!("(\"{release}/{name}\", {module}::start),\n");
        }
    }
    let list = format!("pub const ALL: &[(&str, fn() -> std::process::ExitCode)] = &[\n{list}];\n");
    fs::write(out.join("programs.rs"), modules + &list)
}

fn entries(folder: &Path) -> io::Result<Vec<PathBuf>> {
    let paths = fs::read_dir(folder)?.map(|entry| Ok(entry?.path()));
    let mut paths = paths.collect::<io::Result<Vec<_>>>()?;
    paths.sort();
    Ok(paths)
}

fn adapt_source(file: &Path, module: &str, is_root: bool) -> io::Result<String> {
    let text = fs::read_to_string(file)?;
    let text = text.replace("crate::", &format!("crate::programs::{module}::"));
    let mut text = substitutions::apply(file, text);
    if is_root {
        text += "\npub fn start() -> std::process::ExitCode {\n";
        text += "    std::process::Termination::report(main())\n}\n";
    }
    if file == Path::new(EVENT_STORE_CLIENT) {
        text += "\nuse crate::harness::http_client as ureq;\n";
    }
    Ok(text)
}
