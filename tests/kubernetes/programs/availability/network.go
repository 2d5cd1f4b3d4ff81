// The network between members and clients, and its faults. Packets are dropped at the receiver,
// so the sender gets no error.

package main

import (
	"fmt"
	"strings"
)

const (
	subnet        = "10.77.0."
	memberRange   = subnet + "0/29"
	clientAddress = subnet + "9"
)

func createBridge() {
	shell(`ip link set lo up; ip link add br0 address 02:00:00:00:00:09 up type bridge; ip addr add %s/24 dev br0`, clientAddress)
}

func (m *member) createNetwork() {
	shell(`n=%s; ip netns add $n; ip link add $n master br0 up type veth peer eth0 netns $n
		ip -n $n addr add %s/24 dev eth0; ip -n $n link set eth0 up; ip -n $n link set lo up
		tc -n $n qdisc add dev eth0 ingress; tc qdisc add dev $n ingress`, m.name, m.address)
}

// A match is a condition on a packet: a classic BPF load instruction and a comparison with value.
type match struct {
	load        string
	jump, value int
}

const jumpIfEqual, jumpIfGreater = 21, 37

// The offsets count from the Ethernet header, and assume IPv4 without options.
func sentBy(m *member) match { return match{"48 0 0 29", jumpIfEqual, m.number} }

var (
	toPeerPort = match{"40 0 0 36", jumpIfEqual, peerPort}
	aboveMTU   = match{"128 0 0 0", jumpIfGreater, 1400}
	oneInFive  = match{"32 0 0 4294963256", jumpIfGreater, 1 << 32 * 4 / 5} // loads SKF_AD_RANDOM
)

// dropFilter returns the arguments for a tc filter that drops packets that satisfy all matches.
func dropFilter(matches ...match) string {
	var program []string
	for i, m := range matches {
		program = append(program, m.load, fmt.Sprintf("%d 0 %d %d", m.jump, 2*(len(matches)-i)-1, m.value))
	}
	program = append(program, "6 0 0 2", "6 0 0 4294967295") // TC_ACT_SHOT, TC_ACT_UNSPEC
	return fmt.Sprintf("protocol ip bpf da bytecode '%d,%s'", len(program), strings.Join(program, ","))
}

// drop discards the incoming packets that satisfy all matches.
func (m *member) drop(matches ...match) {
	shell("tc -n %s filter add dev eth0 ingress %s", m.name, dropFilter(matches...))
}

// dropTemporarily is like drop, and returns a function that removes only this filter.
func (m *member) dropTemporarily(matches ...match) func() {
	shell("tc -n %s filter add dev eth0 ingress pref 1 %s", m.name, dropFilter(matches...))
	return func() { shell("tc -n %s filter del dev eth0 ingress pref 1", m.name) }
}

func dropBetween(a, b *member, matches ...match) {
	a.drop(append(matches, sentBy(b))...)
	b.drop(append(matches, sentBy(a))...)
}

// disconnect drops all packets to and from m, including those of clients.
func (m *member) disconnect() {
	m.drop()
	shell("tc filter add dev %s ingress %s", m.name, dropFilter())
}

// throttlePeers limits the traffic from other members, and returns a function that lifts the limit.
func (m *member) throttlePeers(rate string) func() {
	shell(`n=%s; tc qdisc add dev $n root handle 1: htb; tc class add dev $n parent 1: classid 1:1 htb rate %s
		tc qdisc add dev $n parent 1:1 bfifo limit 200k
		tc filter add dev $n parent 1: protocol ip u32 match ip src %s flowid 1:1`, m.name, rate, memberRange)
	return func() { shell("tc qdisc del dev %s root", m.name) }
}

func (c *cluster) healNetwork() {
	for _, m := range c.members {
		shell("tc -n %s filter del dev eth0 ingress; tc filter del dev %[1]s ingress", m.name)
	}
}
