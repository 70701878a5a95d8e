#!/usr/bin/env bash
# Looks for inputs that no oracle agrees with: builds every fuzz target once and runs each for a while, two at a time, from the inputs
# in seeds/ and kept/. Fails on any finding, which it leaves in artifacts/. Arguments: the targets to run; all by default.
#
#   TACHOMETER_FUZZ_SECONDS    how long each runs; 20
#   TACHOMETER_FUZZ_KEEP       set to write kept/ anew: few inputs that take every branch these runs took, but those of over 1,500 bytes
#   TACHOMETER_FUZZ_SANITIZER  `address` to run with AddressSanitizer, which takes longer to build and to run; `none`
#
# Needs a C++ compiler for libFuzzer; clang is not needed. A stable toolchain will do.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")"

targets=("$@")
((${#targets[@]})) || mapfile -t targets < <(sed -n 's/^path = "fuzz_targets\/\(.*\).rs"$/\1/p' Cargo.toml)
seconds=${TACHOMETER_FUZZ_SECONDS:-20}
sanitizer=${TACHOMETER_FUZZ_SANITIZER:-none}
target_dir=${CARGO_TARGET_DIR:-$PWD/../target}
# Shards are never given back, on purpose.
export ASAN_OPTIONS="detect_leaks=0${ASAN_OPTIONS:+:$ASAN_OPTIONS}"

scratch=$(mktemp -d)
trap 'rm -rf "$scratch"' EXIT

# Without a sanitizer the targets are built directly, because installing `cargo fuzz` takes a minute.
build() {
    if [[ $sanitizer == none ]]; then
        binaries=$target_dir/fuzz/debug
        RUSTFLAGS="--cfg fuzzing" RUSTC_WORKSPACE_WRAPPER=$PWD/covered \
            cargo build --target-dir "$target_dir/fuzz" "${targets[@]/#/--bin=}"
        return
    fi
    if ! cargo fuzz --version >/dev/null 2>&1; then
        echo "installing cargo-fuzz"
        cargo install --locked --quiet cargo-fuzz
    fi
    binaries=$target_dir/$(rustc -vV | sed -n 's/^host: //p')/release
    # Sanitizer flags are unstable; this has a stable compiler take them. Not before, where cargo-fuzz itself is built: some
    # crates try unstable features where they find that they may.
    RUSTC_BOOTSTRAP=1 cargo fuzz build --sanitizer "$sanitizer" --target-dir "$target_dir"
}
if ! build >"$scratch/build" 2>&1; then
    cat "$scratch/build" >&2
    exit 1
fi

# Runs target $1 under the name $2.
smoke() {
    local target=$1 name=$2 log="$scratch/$2.log"
    mkdir -p "$scratch/$name" "artifacts/$target"
    local began=$SECONDS verdict="no finding" inputs=("$scratch/$name")
    if [[ -d seeds/$target ]]; then inputs+=("seeds/$target"); fi
    if [[ -e kept/$target ]]; then split --lines=1 --filter='base64 -d >"$FILE"' "kept/$target" "$scratch/$name/kept-"; fi
    "$binaries/$target" "${inputs[@]}" \
        -max_total_time="$seconds" -timeout=60 -print_final_stats=1 \
        -artifact_prefix="artifacts/$target/" >"$log" 2>&1 || verdict="A FINDING"
    local runs kept took=$((SECONDS - began))
    runs=$(sed -n 's/^stat::number_of_executed_units: *//p' "$log")
    kept=$(find "$scratch/$name" -type f | wc -l)
    echo "$name: ${runs:-0} runs in $took s, $kept inputs kept, $verdict"
    if [[ $verdict != "no finding" ]]; then
        grep -v -E '^#[0-9]+' "$log" | tail -n 60 >&2
        echo "to run this target again: fuzz/smoke.sh $target" >&2
        echo "to run the input that is named above again: $binaries/$target fuzz/<its file>" >&2
        echo "to see what it says: (cd fuzz && RUSTC_BOOTSTRAP=1 cargo fuzz fmt --sanitizer $sanitizer $target <its file>)" >&2
        touch "$scratch/failed"
    elif [[ -n ${TACHOMETER_FUZZ_KEEP:-} && $name == "$target" ]]; then
        mkdir "$scratch/$name.kept"
        "$binaries/$target" -set_cover_merge=1 -use_counters=0 "$scratch/$name.kept" "${inputs[@]}" >"$log" 2>&1
        find "$scratch/$name.kept" -type f -size +0 -size -1501c -exec sh -c 'base64 -w 0 "$1"; echo' - {} \; | LC_ALL=C sort >"kept/$target"
    fi
}

# Runs target $1 under the name $2 beside one other.
beside() {
    while (($(jobs -rp | wc -l) >= 2)); do wait -n || true; done
    smoke "$@" &
}

for target in "${targets[@]}"; do
    beside "$target" "$target"
    if [[ $target == operations ]]; then
        TACHOMETER_FUZZ_FENCE=1 beside "$target" "operations-without-membarrier"
    fi
done
wait
[[ ! -e $scratch/failed ]]
