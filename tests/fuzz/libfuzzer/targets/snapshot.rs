#![no_main]
libfuzzer_sys::fuzz_target!(init: fuzz::write_seeds(fuzz::snapshot::seeds), |data| fuzz::snapshot::run(data));
