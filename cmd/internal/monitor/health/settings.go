package health

import (
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/internal/platform"
)

// How long before its expiry a certificate is a warning, and critical.
const (
	certificateWarning  = 30 * 24 * time.Hour
	certificateCritical = 3 * 24 * time.Hour
)

func expiringCertificates(f *Facts) (found []api.Problem) {
	for _, c := range f.Certificates {
		left := c.NotAfter.Sub(f.Now)
		if left > certificateWarning {
			continue
		}
		p := api.Problem{
			ID:       api.ProblemCertificate,
			Severity: api.Warning,
			Node:     c.Node,
			About:    c.File,
			What:     "A certificate of " + c.Node + " expires soon",
			Why: fmt.Sprintf("%s, for %s, is valid until %s.",
				c.File, c.Listener, c.NotAfter.UTC().Format("2 January 2006 at 15:04 UTC")),
			Remedy: "Write a new certificate to the file. It is loaded without a restart.",
		}
		if left < certificateCritical {
			p.Severity = api.Critical
		}
		switch {
		case c.Error != "":
			p.What, p.Why = "A certificate of "+c.Node+" cannot be read", fmt.Sprintf("It is for %s: %s.", c.Listener, c.Error)
			p.Remedy = "Write a PEM certificate to " + c.File + " and let the node read it. A restart would fail without it."
		case left <= 0:
			p.What = "A certificate of " + c.Node + " has expired"
		}
		found = append(found, p)
	}
	return found
}

// Unhonoured is a part of a RabbitMQ deployment that the node cannot honour.
type Unhonoured struct {
	Key  string // "" if the key is ignored already
	Text string // names the key, its place and the remedy
}

func unhonouredKeys(f *Facts) []api.Problem {
	if len(f.Unhonoured) == 0 {
		return nil
	}
	var keys, texts []string
	for _, u := range f.Unhonoured {
		texts = append(texts, u.Text+".")
		if u.Key != "" {
			keys = append(keys, u.Key)
		}
	}
	remedy := "Apply the remedies"
	if len(keys) > 0 {
		remedy += ", or add " + strings.Join(slices.Compact(keys), ",") + " to --rabbitmq-ignore"
	}
	return []api.Problem{{
		ID:       api.ProblemRabbitMQ,
		Severity: api.Warning,
		Node:     f.name(),
		What:     "A part of RabbitMQ's configuration or data is not used on " + f.name(),
		Why:      strings.Join(texts, " "),
		Remedy:   remedy + ". Then restart the node.",
	}}
}

func loneNode(f *Facts) []api.Problem {
	if f.Incomplete == "" {
		return nil
	}
	return []api.Problem{{
		ID:       api.ProblemAlone,
		Severity: api.Critical,
		Node:     f.name(),
		What:     f.name() + " is not in the cluster that RabbitMQ's configuration describes",
		Why:      "It is not ready, because " + f.Incomplete + ".",
		Remedy: "Start the other nodes, and check their names and their cookie. If this node has data of its own, " +
			"move its messages, and run rabbitmqctl join_cluster. To run a single node, remove the discovery from its configuration.",
	}}
}

func defaultUser(f *Facts) []api.Problem {
	if !f.Guest {
		return nil
	}
	return []api.Problem{{
		ID:       api.ProblemGuest,
		Severity: api.Warning,
		What:     "The user guest is still there",
		Why:      "It has its default password, which is public.",
		Remedy:   "Change its password, or add another administrator and delete it: understudy users delete guest",
	}}
}

func weakPasswords(f *Facts) []api.Problem {
	if f.WeakAdministrators == 0 {
		return nil
	}
	return []api.Problem{{
		ID:       api.ProblemWeakPassword,
		Severity: api.Warning,
		What:     fmt.Sprintf("Administrators have well-known passwords (%d)", f.WeakAdministrators),
		Why:      "Anyone who reaches a node can guess such a password. The node's log names the users.",
		Remedy:   "Change their passwords, or delete them.",
	}}
}

func weakPeerSecret(f *Facts) []api.Problem {
	if !f.Port.WeakSecret || platform.IsLoopback(f.Port.IP) {
		return nil
	}
	return []api.Problem{{
		ID:       api.ProblemWeakSecret,
		Severity: api.Warning,
		Node:     f.name(),
		What:     "The peer port has a weak secret on " + f.name(),
		Why:      "Anyone who reaches the port and guesses the secret or Erlang cookie can join the cluster, and read all messages.",
		Remedy:   "Give all nodes a random --peer-secret or cookie of at least 20 characters.",
	}}
}

func plainPort(f *Facts) []api.Problem {
	if platform.IsLoopback(f.Port.IP) || f.Port.TLS { // any other host name counts as open
		return plainClientPorts(f)
	}
	return []api.Problem{{
		ID: api.ProblemPlainPort, Severity: api.Warning, Node: f.name(), What: "The peer port is open without TLS on " + f.name(),
		Why: "Anyone who reaches it can read and change all messages.",
		Remedy: "Give all nodes the same --peer-secret or Erlang cookie, and then set --peer-secret-optional=false. " +
			"Or set --peer-tls-cert, --peer-tls-key and --peer-tls-ca, or restrict the port with a firewall.",
	}}
}

// misaddressedNode reports a recorded peer address at which the other members may not reach this
// node.
func misaddressedNode(f *Facts) []api.Problem {
	i := slices.IndexFunc(f.Members, func(m Member) bool { return m.ID == f.Self })
	if i < 0 || len(f.Members) < 2 || f.Port.Listen == "" {
		return nil
	}
	recorded := f.Members[i].Address
	p := api.Problem{ID: api.ProblemPeerAddress, Severity: api.Warning, Node: f.name(), What: "The other nodes may not reach " + f.name()}
	rejoin := "remove the node and join it again under a new id, with an empty data directory and the right --peer."
	switch {
	case recorded != f.Port.Advertised && !listensAt(f.Port.Listen, recorded):
		p.Why = fmt.Sprintf("The cluster has recorded it at %s, but it listens at %s (--peer).", recorded, f.Port.Listen)
		p.Remedy = fmt.Sprintf("Start it with --peer %s, or with --cluster %d=%s if that address leads to it. Otherwise %s",
			recorded, f.Self, recorded, rejoin)
	case localOnly(recorded) && slices.ContainsFunc(f.Members, func(m Member) bool { return !localOnly(m.Address) }):
		p.Why = fmt.Sprintf("The cluster has recorded it at %s, which other hosts cannot dial.", recorded)
		p.Remedy = "Unless all nodes share a host, " + rejoin
	default:
		return nil
	}
	return []api.Problem{p}
}

// listensAt reports whether a listener may accept connections to address. A host name may stand
// for any address.
func listensAt(listen, address string) bool {
	host, port, _ := net.SplitHostPort(listen)
	wantHost, wantPort, _ := net.SplitHostPort(address)
	ip, err := netip.ParseAddr(host)
	wantIP, wantErr := netip.ParseAddr(wantHost)
	return port == wantPort && (err != nil || wantErr != nil || ip.IsUnspecified() || ip == wantIP)
}

func localOnly(address string) bool {
	host, _, _ := net.SplitHostPort(address)
	ip, _ := netip.ParseAddr(host)
	return host == "" || platform.IsLoopback(host) || ip.IsUnspecified()
}

func plainClientPorts(f *Facts) []api.Problem {
	if len(f.PlainPorts) == 0 {
		return nil
	}
	return []api.Problem{{
		ID:       api.ProblemPlainPort,
		Severity: api.Warning,
		Node:     f.name(),
		What:     "A port for MQTT, STOMP or WebSocket is open without TLS on " + f.name(),
		Why:      "The AMQP port requires TLS, but the clients of other ports can send the same passwords and messages unencrypted.",
		Remedy:   "Move the clients to a TLS port, and set these settings to off: " + strings.Join(f.PlainPorts, ", ") + ".",
	}}
}
