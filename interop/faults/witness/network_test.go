package witness

import (
	"fmt"
	"os"
	"os/exec"
	"strconv"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/interop/internal/harness"
)

// A party is one part of the test network: a site, the clients or the witness. It has the address
// 127.SUBNET.PARTY.1. A site's admin ports are on .2, which is never cut.
type party byte

const (
	first party = iota + 1 // the site that begins as the primary
	second
	clients
	third       // the witness
	firstMember // the members of a witness that has three
	lastMember  = firstMember + 2
)

// oneWayDelay is half the round trip between the sites.
const oneWayDelay = 10 * time.Millisecond

// network carries the IP packets of both sites, through TUN devices and this process.
type network struct {
	subnet  int
	devices [lastMember + 1]atomic.Pointer[os.File]
	holders [lastMember + 1]string // the process that holds each namespace

	mu  sync.Mutex
	cut map[[2]party]bool
}

var subnets int

func (n *network) address(p party, host int) string {
	return fmt.Sprintf("127.%d.%d.%d", n.subnet, p, host)
}

// inNamespace runs the test binary again in new network and mount namespaces, and returns its exit
// code.
func inNamespace() int {
	self := exec.Command(os.Args[0], os.Args[1:]...)
	self.Env = append(os.Environ(), insideVariable+"=1")
	self.Stdout = os.Stdout
	self.Stderr = os.Stderr
	self.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWNET, Unshareflags: syscall.CLONE_NEWNS, Pdeathsig: syscall.SIGKILL}
	if err := self.Run(); err != nil {
		fmt.Fprintln(os.Stderr, "the tests in a network namespace, which need root:", err)
		return 1
	}
	return 0
}

const insideVariable = "UNDERSTUDY_IN_NAMESPACE"

func run(t *testing.T, argv ...string) {
	t.Helper()
	if out, err := exec.Command(argv[0], argv[1:]...).CombinedOutput(); err != nil {
		t.Fatalf("%v: %v\n%s", argv, err, out)
	}
}

func (n *network) enter(p party) []string { return []string{"nsenter", "-t", n.holders[p], "-n"} }

func newNetwork(t *testing.T) *network {
	subnets = subnets%250 + 1
	n := &network{subnet: subnets, cut: map[[2]party]bool{}}
	for p := first; p <= clients; p++ {
		n.attach(t, p)
	}
	n.devices[third].Store(n.devices[clients].Load())
	return n
}

// attach connects a part of the test network. Each but the clients gets a namespace of its own.
func (n *network) attach(t *testing.T, p party) {
	name, other := fmt.Sprintf("tun%d-%d", n.subnet, p), n.address(p, 2)
	n.devices[p].Store(harness.OpenTUN(t, name))
	var enter []string
	if p == clients {
		other = n.address(third, 1)
	} else {
		holder := exec.Command("sleep", "infinity")
		holder.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWNET}
		start(t, holder)
		n.holders[p] = strconv.Itoa(holder.Process.Pid)
		run(t, "ip", "link", "set", name, "netns", n.holders[p])
		enter = n.enter(p)
	}
	run(t, append(enter, "sh", "-ec", harness.NarrowLoopback+fmt.Sprintf(`ip link set %[1]s mtu 32000 txqueuelen 4096 up
ip addr add %[2]s/32 dev %[1]s scope global; ip addr add %[3]s/32 dev %[1]s scope global
ip route add 127.%[4]d.0.0/16 dev %[1]s src %[2]s`, name, n.address(p, 1), other, n.subnet))...)
	go n.forward(p)
}

// forward delivers the packets that one part of the test network, such as a site, sends, until its
// device is closed.
func (n *network) forward(p party) {
	type packet struct {
		due  time.Time
		data []byte
	}
	delayed := make(chan packet, 1<<14)
	defer close(delayed)
	go func() {
		for x := range delayed {
			time.Sleep(time.Until(x.due))
			_, _ = n.devices[x.data[18]].Load().Write(x.data)
		}
	}()
	for b := make([]byte, 1<<16); ; {
		size, err := n.devices[p].Load().Read(b)
		if err != nil {
			return
		}
		from, to := party(b[14]), party(b[18]) // the third byte of the IPv4 source and destination addresses
		switch {
		case size < 20 || b[0]>>4 != 4 || to < first || to > lastMember:
		case b[15] != 2 && b[19] != 2 && n.isCut(from, to):
		case from <= second && to <= second:
			delayed <- packet{time.Now().Add(oneWayDelay), append([]byte(nil), b[:size]...)}
		default:
			_, _ = n.devices[to].Load().Write(b[:size])
		}
	}
}

func (n *network) isCut(from, to party) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.cut[[2]party{from, to}]
}

// isolate drops every packet between one part of the test network, such as a site, and the others.
func (n *network) isolate(p party, others ...party) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, o := range others {
		n.cut[[2]party{p, o}] = true
		n.cut[[2]party{o, p}] = true
	}
}

func (n *network) heal() {
	n.mu.Lock()
	defer n.mu.Unlock()
	clear(n.cut)
}
