#![no_main]
libfuzzer_sys::fuzz_target!(init: fuzz::write_seeds(fuzz::incremental_file::seeds), |data| fuzz::incremental_file::run(data));
