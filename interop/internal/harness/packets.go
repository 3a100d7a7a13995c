package harness

import (
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
)

// InGroup returns a wrapper command that runs a process with a group id, by which a Path recognizes its connections.
func InGroup(id int) []string {
	return []string{"setpriv", "--clear-groups", "--regid", fmt.Sprint(id)}
}

// Path selects TCP connections on the loopback device.
type Path struct {
	Listeners []string // all connections to these addresses
	// The connections of processes in this group to the addresses in Dials are selected too, unless Dials is empty.
	Group int
	Dials []string
}

// UseEthernetPackets starts the loopback device of a test that is InNamespace, with packets of at most 1,500 bytes.
func UseEthernetPackets(t testing.TB) {
	t.Helper()
	shell(t, "ip link set lo mtu 1500 gso_max_segs 1 up")
}

var packetTables atomic.Int64

// DropPackets drops those packets of a path that meet a condition of nftables, such as "meta length > 1400", until stop
// is called. Each direction evaluates the condition separately. It needs InNamespace.
func DropPackets(t testing.TB, p Path, condition string) (stop func()) {
	t.Helper()
	table := fmt.Sprint("ip drops", packetTables.Add(1))
	dialed := ""
	if len(p.Dials) > 0 {
		dialed = fmt.Sprintf("meta skgid %d tcp dport { %s } add @dialed { tcp sport . tcp dport };", p.Group, ports(p.Dials))
	}
	// Packets are dropped as they arrive, because TCP would learn at once of a drop on their way out. A dialed connection
	// is selected by both of its ports, because a connection to another address may have the same source port.
	shell(t, fmt.Sprintf(`nft -f - <<END
table %[1]s {
	set ports { type inet_service; elements = { %[2]s }; }
	set dialed { type inet_service . inet_service; flags dynamic; }
	chain output { type filter hook output priority 0; %[3]s }
	chain outward { %[4]s drop; }
	chain inward { %[4]s drop; }
	chain input {
		type filter hook input priority 0
		tcp sport @ports goto outward
		tcp sport . tcp dport @dialed goto outward
		tcp dport @ports goto inward
		tcp dport . tcp sport @dialed goto inward
	}
}
END`, table, ports(p.Listeners), dialed, condition))
	return func() { shell(t, "nft delete table "+table) }
}

func ports(addresses []string) string {
	var list []string
	for _, a := range addresses {
		list = append(list, port(a))
	}
	return strings.Join(list, ", ")
}
