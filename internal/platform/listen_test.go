package platform

import (
	"net"
	"os"
	"syscall"
	"testing"
)

// hostsFile is a network that resolves names by a table, and has no interface for public addresses.
type hostsFile struct {
	System
	names map[string]string
}

type boundAt struct {
	net.Listener
	ip string
}

func (b boundAt) Addr() net.Addr { return &net.TCPAddr{IP: net.ParseIP(b.ip), Port: 7400} }
func (boundAt) Close() error     { return nil }

func (f hostsFile) Listen(_, address string) (net.Listener, error) {
	host, _, _ := net.SplitHostPort(address)
	if ip, known := f.names[host]; known {
		return boundAt{ip: ip}, nil
	}
	return nil, &net.OpError{Op: "listen", Err: os.NewSyscallError("bind", syscall.EADDRNOTAVAIL)}
}

func TestAPortOpensOnAllInterfacesOnlyIfItsAddressMeansSomethingElseHere(t *testing.T) {
	const all = "::"
	names := map[string]string{
		"": all, "debian": "127.0.1.1", "fedora": "::1", "plain": "10.0.0.1", "second-of-this-host": "127.0.0.2",
		"localhost": "127.0.0.1", "127.0.1.1": "127.0.1.1",
	}
	for host, want := range map[string]string{
		"debian": all, "fedora": all, "203.0.113.1": all,
		"plain": "10.0.0.1", "second-of-this-host": "127.0.0.2", "localhost": "127.0.0.1", "127.0.1.1": "127.0.1.1", "127.0.0.9": "",
	} {
		got := ""
		if l, err := (Host{Network: hostsFile{names: names}}).ListenAs(host + ":7400"); err == nil {
			got, _, _ = net.SplitHostPort(l.Addr().String())
		}
		if got != want {
			t.Errorf("the port of %s opens at %q, want %q", host, got, want)
		}
	}
}
