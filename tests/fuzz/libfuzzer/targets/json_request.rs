#![no_main]
libfuzzer_sys::fuzz_target!(init: fuzz::write_seeds(fuzz::json_request::seeds), |data| fuzz::json_request::run(data));
