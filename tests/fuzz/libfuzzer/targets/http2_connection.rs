#![no_main]
libfuzzer_sys::fuzz_target!(init: fuzz::write_seeds(fuzz::http2_connection::seeds), |data| fuzz::http2_connection::run(data));
