package manual

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

// The manual's two sites, as prefixes of their hosts' addresses, and the hosts of its witness and of
// the witness's replacement.
const (
	firstSite, secondSite       = "10.0.0.", "10.0.1."
	firstWitness, secondWitness = "10.0.2.1", "10.0.2.2"
)

// roles says which sites and hosts have the roles now. The pages always show the first site as the
// primary, and the first witness as the one in use.
type roles struct {
	primary, standby      string
	witness, spareWitness string
}

// cast replaces the manual's addresses in text with those of the hosts that have their roles now.
// Casting a text twice restores it.
func (r *roles) cast(text string) string {
	return strings.NewReplacer(firstSite, r.primary, secondSite, r.standby, firstWitness, r.witness, secondWitness, r.spareWitness).
		Replace(text)
}

func (r *roles) exchangeSites() { r.primary, r.standby = r.standby, r.primary }

// sites simulates the manual's hosts: three at each of two sites, and a witness at a third.
type sites struct {
	*shell
	roles
}

var (
	hostComment = regexp.MustCompile(
		`^# (?:(?:add to |set in )?/etc/\S+ )?on (each node|each (?:remaining )?standby node|each node of both sites|[\d., and]+)\n`)
	hostAddress = regexp.MustCompile(`10\.0\.\d\.\d`)
	ownLine     = regexp.MustCompile(`(?m)^(node-id|peer|sudo install).*`)
)

func nodesOf(site string) []string { return []string{site + "1", site + "2", site + "3"} }

// hostsOf returns the hosts that a block's first line names.
func (s *sites) hostsOf(text string) []string {
	switch m := hostComment.FindStringSubmatch(text); {
	case m[1] == "each node":
		return nodesOf(s.primary)
	case m[1] == "each standby node":
		return nodesOf(s.standby)
	case m[1] == "each remaining standby node":
		return slices.DeleteFunc(nodesOf(s.standby), s.hasNoData)
	case m[1] == "each node of both sites":
		return append(nodesOf(s.standby), nodesOf(s.primary)...)
	default:
		return hostAddress.FindAllString(s.cast(m[1]), -1)
	}
}

func (s *sites) hasNoData(host string) bool {
	_, err := os.Stat(filepath.Join(s.dir, loopbackOf(host), "var", "data"))
	return err != nil
}

func loopbackOf(host string) string { return "127" + strings.TrimPrefix(host, "10") }

// follow runs a code block of the manual on each host that it names. It returns the output of the
// last, with the manual's addresses.
func (s *sites) follow(language, text string) string {
	s.t.Helper()
	var output string
	if hostComment.MatchString(text) {
		output = s.followOn(s.hostsOf(text), language, text)
	} else {
		output = s.run(s.cast(text), localhost)
	}
	return s.cast(strings.ReplaceAll(output, "127.0.", "10.0."))
}

// followOn runs a code block on the given hosts. It starts their services together, but restarts
// them one at a time.
func (s *sites) followOn(hosts []string, language, text string) (output string) {
	s.t.Helper()
	var starting []func()
	for _, host := range hosts {
		// The pages show the first node, and ask the reader to substitute each node's address and id.
		own := ownLine.ReplaceAllStringFunc(s.cast(text),
			strings.NewReplacer(s.primary+"1", host, "id: 1", "id: "+host[len(host)-1:]).Replace)
		host := loopbackOf(host)
		s.installPackage(host)
		var await func()
		switch {
		case language == "yaml":
			s.configure(host, own)
		case strings.Contains(own, "systemctl restart"):
			output, await = s.start(own, host)
			await()
		case startsService.MatchString(own):
			output, await = s.start(own, host)
			starting = append(starting, await)
		default:
			output = s.run(own, host)
		}
	}
	for _, await := range starting {
		await()
	}
	return output
}

// installPackage creates what the manual expects on every host: the package's directories, and the
// first password.
func (s *sites) installPackage(host string) {
	s.t.Helper()
	s.file(filepath.Join(host, "etc", "first-password"), "PASSWORD\n")
	if err := os.MkdirAll(filepath.Join(s.dir, host, "var"), 0o700); err != nil {
		s.t.Fatal(err)
	}
}

// configure applies a block of settings to a host's file.
func (s *sites) configure(host, block string) {
	name := filepath.Join(host, "etc", "understudy.yaml")
	file, _ := os.ReadFile(filepath.Join(s.dir, name)) // a new host has no file
	manualForm := s.generalize(string(file), host)
	s.file(name, s.localize(withDefaultPorts(edited(manualForm, block)), host))
}

// crash kills the services of hosts, and leaves their disks intact.
func (s *sites) crash(hosts ...string) {
	s.t.Helper()
	s.followOn(hosts, "sh", "systemctl kill")
}

// destroy removes hosts with their disks. New hosts can then take their addresses.
func (s *sites) destroy(hosts ...string) {
	s.t.Helper()
	s.crash(hosts...)
	s.followOn(hosts, "sh", "rm -r /etc/understudy /var/lib/understudy")
}

// etcdSettings make etcd a witness on the manual's first witness host, with TLS.
const etcdSettings = `data-dir: /var/lib/understudy/etcd
listen-client-urls: https://10.0.2.1:2379
advertise-client-urls: https://10.0.2.1:2379
listen-peer-urls: http://10.0.2.1:2380
initial-advertise-peer-urls: http://10.0.2.1:2380
initial-cluster: default=http://10.0.2.1:2380
enable-grpc-gateway: true
client-transport-security: {cert-file: witness-ca.crt, key-file: witness.key}
`

// startWitness starts an empty etcd on a host. All witnesses share one certificate, which is its
// own CA.
func (s *sites) startWitness(host string) {
	s.t.Helper()
	s.run(`[ -e witness.key ] || openssl req -x509 -newkey rsa:2048 -nodes -days 825 -subj /CN=witness \
		-addext subjectAltName=IP:10.0.2.1,IP:10.0.2.2 -keyout witness.key -out witness-ca.crt`, localhost)
	settings := strings.ReplaceAll(etcdSettings, firstWitness, host)
	s.file(filepath.Join(loopbackOf(host), "etc", "etcd.yaml"), s.localize(settings, loopbackOf(host)))
	s.followOn([]string{host}, "sh", "systemctl start etcd")
}
