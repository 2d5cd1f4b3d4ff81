#!/usr/bin/env bash
# grpc-core.sh BIN     a client of gRPC's C library, configured as the manual advises, during each member's outage (root)
set -uo pipefail
# shellcheck source=tests/products/products.sh
. "$(dirname "$0")/products.sh"
isolate "$@"

# Prints the number of members that served 30 puts. Fails if a put fails.
count_serving_members() {
  /usr/bin/python3 - <<'PYTHON'
import json, time, grpc
config = {"loadBalancingConfig": [{"round_robin": {}}], "healthCheckConfig": {"serviceName": ""}}
channel = grpc.insecure_channel("ipv4:127.0.0.1:2379,127.0.0.2:2379,127.0.0.3:2379", [("grpc.service_config", json.dumps(config))])
grpc.channel_ready_future(channel).result(timeout=10)
time.sleep(1)
put = channel.unary_unary("/etcdserverpb.KV/Put")
def member_id(response):
    # The header starts at byte 2, with the varints cluster_id and member_id.
    ends = [at for at in range(2, len(response)) if response[at] < 0x80]
    return response[ends[2] + 1 : ends[3] + 1]
print(len({member_id(put(b"\x0a\x03key", timeout=5)) for _ in range(30)}))
PYTHON
}

for i in 1 2 3; do member $i; done
for i in 1 2 3; do check "member $i is healthy" within 60 is_healthy $i; done
for i in 1 2 3; do
  check "the client uses three members" is 3 count_serving_members
  cut_off $i
  check "member $i reports an outage" within 15 has_outage $i
  check "the others serve" within 15 is_healthy $((i % 3 + 1))
  check "the client uses two members, and no put fails" is 2 count_serving_members
  reconnect
  check "member $i is back" within 60 is_healthy $i
done
verdict
