package deployment

import (
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/understudy-mq/understudy/cmd/internal/cluster/placement"
	"github.com/understudy-mq/understudy/cmd/internal/site/backup"
	"github.com/understudy-mq/understudy/internal/platform"
)

// None is the value that turns the witness or the backups off.
const None = "none"

// Description is a deployment as its operator states it.
type Description struct {
	Sites      []string // NAME=HOST,HOST,..., or NAME=DOMAIN for Kubernetes
	Kubernetes bool
	Namespace  string   // of the releases
	Sidecars   []string // the hosts of the applications, for Prometheus

	Witness      string
	WitnessCA    string // a path, as is WitnessToken
	WitnessToken string

	BackupTo string
	Store    backup.StoreFiles

	// Only the file can state these.
	certificates string                // a directory with the operator's own certificates, or ""
	settings     *yaml.Node            // of all nodes; may be nil
	hostSettings map[string]*yaml.Node // by host
	lost         []string              // the former hosts that have no data
	rotate       map[string]string     // the step of each secret that is being replaced
}

type site struct {
	name  string
	hosts []string
}

var hostName = regexp.MustCompile(`^[a-z0-9]([a-z0-9-]{0,61}[a-z0-9])?(\.[a-z0-9]([a-z0-9-]{0,61}[a-z0-9])?)*$`)

// checkHost also keeps a host from naming a directory outside the deployment's.
func checkHost(host string) error {
	if ip, err := netip.ParseAddr(host); err == nil && ip.Zone() == "" && !ip.IsUnspecified() && !ip.IsMulticast() {
		return nil
	}
	if len(host) > 253 || !hostName.MatchString(host) || strings.Trim(host, "0123456789.") == "" {
		return fmt.Errorf("%q is not a host name or an IP address, without a port", host)
	}
	return nil
}

// canonical returns one spelling of a host. Another would get another node id.
func canonical(host string) string {
	if ip, err := netip.ParseAddr(host); err == nil {
		return ip.Unmap().String()
	}
	return strings.ToLower(host)
}

// parse checks the description, and returns its sites.
func (d *Description) parse() (sites []site, err error) {
	var seen []string
	for _, text := range d.Sites {
		name, hosts, _ := strings.Cut(text, "=")
		s := site{name, strings.Split(strings.ToLower(hosts), ",")}
		if err := d.checkSite(s); err != nil {
			return nil, fmt.Errorf("--site %q: %w", name, err)
		}
		for i, host := range s.hosts {
			host = canonical(host)
			s.hosts[i] = host
			if slices.Contains(seen, host) {
				return nil, fmt.Errorf("--site %q: %s is listed twice", name, host)
			}
			seen = append(seen, host)
		}
		sites = append(sites, s)
	}
	for _, host := range slices.Sorted(maps.Keys(d.hostSettings)) {
		if d.Kubernetes || !slices.Contains(seen, host) {
			return nil, fmt.Errorf("--hosts: %s is no host of a site", host)
		}
	}
	for _, host := range d.Sidecars {
		if err := checkHost(strings.ToLower(host)); err != nil {
			return nil, fmt.Errorf("--sidecar: %w", err)
		}
	}
	for _, s := range sites {
		if err := d.checkReachable(s, seen); err != nil {
			return nil, err
		}
		if err := d.checkWitnessOutlives(s); err != nil {
			return nil, err
		}
	}
	return sites, d.checkProtection(len(sites))
}

// checkReachable refuses a loopback address unless all hosts have one. Each host would reach only itself there. Consul is
// excepted, because it has an agent on each host.
func (d *Description) checkReachable(s site, all []string) error {
	const text = "%s is a loopback address, which the other hosts cannot reach"
	if !slices.ContainsFunc(all, func(host string) bool { return !platform.IsLoopback(host) }) {
		return nil
	}
	if at := slices.IndexFunc(s.hosts, platform.IsLoopback); at >= 0 {
		return fmt.Errorf("--site %q: "+text, s.name, s.hosts[at])
	}
	hosts := hostsOf(d.Witness)
	if at := slices.IndexFunc(hosts, platform.IsLoopback); at >= 0 && strings.HasPrefix(d.Witness, "etcd") {
		return fmt.Errorf("--witness: "+text, hosts[at])
	}
	return nil
}

// checkWitnessOutlives returns an error if the loss of a site would leave no host of the witness, or
// no majority of etcd's.
func (d *Description) checkWitnessOutlives(s site) error {
	hosts := hostsOf(d.Witness)
	lost := slices.DeleteFunc(slices.Clone(hosts), func(host string) bool { return !slices.Contains(s.hosts, host) })
	noMajority := strings.HasPrefix(d.Witness, "etcd") && 2*len(lost) >= len(hosts)
	if strings.HasPrefix(d.Witness, "s3") || (len(lost) < len(hosts) && !noMajority) {
		return nil
	}
	return fmt.Errorf("--witness: %s would be lost together with its site: choose a third location", strings.Join(lost, ", "))
}

// hostsOf returns the hosts of a witness's URL.
func hostsOf(witness string) (hosts []string) {
	_, rest, _ := strings.Cut(strings.ToLower(witness), "://")
	list, _, _ := strings.Cut(rest, "/")
	for address := range strings.SplitSeq(list, ",") {
		hosts = append(hosts, (&url.URL{Host: address}).Hostname())
	}
	return hosts
}

// reservedNames are in the directory beside those of the sites on Kubernetes.
var reservedNames = []string{secretDirectory, removedDirectory, "sidecar", "password", "sites-secret", "peer-secret"}

func (d *Description) checkSite(s site) error {
	faults := []error{placement.CheckSite(s.name)}
	for _, host := range s.hosts {
		faults = append(faults, checkHost(host))
	}
	_, notIP := netip.ParseAddr(s.hosts[0])
	switch {
	case d.Kubernetes && !hostName.MatchString(d.Namespace):
		return fmt.Errorf("--namespace: %q is not a namespace", d.Namespace)
	case d.Kubernetes && slices.Contains(reservedNames, s.name):
		return errors.New("the deployment has a file of that name: choose another")
	case !hostName.MatchString(s.name) || strings.Contains(s.name, "."):
		return errors.New("a site's name may have lowercase letters, digits and dashes")
	case d.Kubernetes && (len(s.hosts) != 1 || notIP == nil):
		return errors.New("with --kubernetes, a site has one DNS domain in place of its hosts")
	case len(s.hosts) == 2:
		return errors.New("two nodes tolerate no failure: list three hosts")
	}
	return errors.Join(faults...)
}

func (d *Description) checkProtection(sites int) error {
	switch hasWitness := d.Witness != "" && d.Witness != None; {
	case sites == 0:
		return errors.New("--site: a deployment has at least one site, with its hosts")
	case sites > 1 && d.Witness == "":
		return errors.New("--witness is missing: name a store at a third location, or pass none for manual failover")
	case !hasWitness && d.WitnessCA+d.WitnessToken != "":
		return errors.New("--witness-ca and --witness-token-file need --witness")
	case d.BackupTo == "":
		return errors.New("--backup-to is missing: name a place that outlives the sites, or pass none")
	case !backup.InS3(d.BackupTo) && d.Store != backup.StoreFiles{}:
		return errors.New("the flags for S3 need --backup-to s3://BUCKET/PATH")
	case backup.InS3(d.BackupTo) && !isURL(d.BackupTo):
		return errors.New("--backup-to must name a bucket, as in s3://BUCKET/PATH")
	case d.Store.Endpoint != "" && !isURL(d.Store.Endpoint):
		return errors.New("--s3-endpoint must be a URL, such as https://HOST:9000")
	case hasWitness && !hasValidPorts(d.Witness):
		return errors.New("--witness has a port that is not between 1 and 65535")
	case d.Kubernetes && !backup.InS3(d.BackupTo) && d.BackupTo != None:
		return errors.New("with --kubernetes, --backup-to must be s3://BUCKET/PATH, because the pods share no directory")
	}
	return nil
}

func isURL(text string) bool {
	u, err := url.Parse(text)
	return err == nil && u.Hostname() != "" && hasValidPorts(text)
}

var portOfHost = regexp.MustCompile(`:(\d+)(,|/|\?|$)`)

func hasValidPorts(text string) bool {
	return !slices.ContainsFunc(portOfHost.FindAllStringSubmatch(text, -1), func(found []string) bool {
		port, err := strconv.ParseUint(found[1], 10, 16)
		return err != nil || port == 0
	})
}
