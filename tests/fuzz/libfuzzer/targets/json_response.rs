#![no_main]
libfuzzer_sys::fuzz_target!(init: fuzz::write_seeds(fuzz::json_response::seeds), |data| fuzz::json_response::run(data));
