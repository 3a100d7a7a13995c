package bridge

import (
	"context"
	"net"
	"net/netip"
	"strconv"
	"strings"
	"testing"
)

// guarded returns a Guard with a fake resolver and dialer. connected records the addresses that it
// would have dialed.
func guarded(t *testing.T, hosts []string, names map[string][]string) (g *Guard, connected *[]string) {
	t.Helper()
	g, err := NewGuard(hosts)
	if err != nil {
		t.Fatal(err)
	}
	connected = new([]string)
	g.lookup = func(_ context.Context, host string) (list []netip.Addr, _ error) {
		for _, text := range names[host] {
			list = append(list, netip.MustParseAddr(text))
		}
		return list, nil
	}
	g.dial = func(_ context.Context, at netip.AddrPort) (net.Conn, error) {
		*connected = append(*connected, at.String())
		c, _ := net.Pipe()
		return c, nil
	}
	return g, connected
}

func TestBridgesConnectOnlyToAllowedAddresses(t *testing.T) {
	names := map[string][]string{
		"a.example": {"10.1.2.3"}, "metadata.example": {"169.254.169.254"}, "both.example": {"fe80::1", "10.1.2.4"}, "none.example": {},
	}
	for _, c := range []struct {
		hosts      string
		host, want string // want is the dialed address, or the reason for the refusal
	}{
		{"", "a.example", "10.1.2.3:5672"},
		{"", "169.254.169.254", "never connect to link-local"},
		{"", "metadata.example", "never connect to link-local"},
		{"metadata.example 169.254.0.0/16", "metadata.example", "never connect to link-local"},
		{"", "::ffff:169.254.169.254", "never connect to link-local"},
		{"", "64:ff9b::a9fe:a9fe", "never connect to link-local"},
		{"", "fe80::1%eth0", "never connect to link-local"},
		{"", "both.example", "10.1.2.4:5672"},
		{"", "none.example", "has no address"},
		{"a.example", "A.example.", "has no address"}, // the guard allows the name; the fake resolver does not know it
		{"b.example", "a.example", "it is not listed in --bridge-hosts"},
		{"*.example", "a.example", "10.1.2.3:5672"},
		{"*.other.example", "a.example", "it is not listed in --bridge-hosts"},
		{"10.0.0.0/8", "a.example", "10.1.2.3:5672"},
		{"10.1.2.3", "a.example", "10.1.2.3:5672"},
		{"10.1.2.4", "a.example", "it is not listed in --bridge-hosts"},
		{"10.0.0.0/8", "192.0.2.1", "it is not listed in --bridge-hosts"},
	} {
		g, connected := guarded(t, strings.Fields(c.hosts), names)
		_, err := g.connect(t.Context(), c.host, "5672", 0)
		got := strings.Join(*connected, " ")
		if err != nil {
			got += err.Error()
		}
		if !strings.Contains(got, c.want) || (err != nil && len(*connected) > 0) {
			t.Errorf("%q with --bridge-hosts %q: %s, want %s", c.host, c.hosts, got, c.want)
		}
	}
}

func TestAMalformedHostIsRefusedByNameWithTheAllowedForms(t *testing.T) {
	const valid = "a.example"
	if _, err := NewGuard([]string{valid}); err != nil {
		t.Fatal(err)
	}
	for _, host := range []string{"", "a b", "amqp://a", "*", "a.*", "10.0.0.0/99", "a:5672"} {
		want := strconv.Quote(host) + " must be a host name, *.DOMAIN, an address, or a network"
		if g, err := NewGuard([]string{valid, host}); g != nil || err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: got the error %v, want %s", host, err, want)
		}
	}
}
