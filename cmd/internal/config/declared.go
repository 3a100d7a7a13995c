package config

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/pflag"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/linkmode"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/placement"
	"github.com/understudy-mq/understudy/internal/platform"
)

// This file has the settings that declare a deployment's protection.

// The values of the setting failover.
const (
	FailoverAutomatic = "automatic"
	FailoverManual    = "manual"
)

// Unencrypted is the value of backup-encrypt-to that allows a plain backup of an encrypted cluster.
const Unencrypted = "none"

// The range of failover-after, in seconds.
const (
	failoverAfterDefault = 3
	failoverAfterLongest = 600
)

func (c *Config) bindDeclared(f *pflag.FlagSet) {
	f.StringVar(&c.Sites, "sites", c.Sites,
		"link addresses of all sites' nodes, as SITE=HOST:PORT,...; an empty node asks them for its role, and the first site founds")
	f.StringVar(&c.FormerHosts, "former-hosts", c.FormerHosts,
		"hosts that have left --sites and may still have data; while there are any, no cluster is founded, restored or recovered")
	f.StringVar(&c.SitesSecretFile, "sites-secret-file", c.SitesSecretFile,
		"file with a random secret of at least 32 characters, with which the nodes of --sites trust each other")
	f.StringVar(&c.ReplicationMode, "replication-mode", c.ReplicationMode, "sync, bounded or async, as for 'standby mode'")
	f.StringVar(&c.ReplicationOnLoss, "replication-on-loss", c.ReplicationOnLoss,
		"with --replication-mode, while the standby is unreachable: block, or degrade(TIME) to continue alone")
	f.StringVar(&c.Failover, "failover", c.Failover, "automatic, which needs --witness, or manual")
	f.Float64Var(&c.FailoverAfter, "failover-after", c.FailoverAfter,
		"how long the primary must be unreachable before the standby takes over, 3s to 10m")
	f.StringVar(&c.BackupTo, "backup-to", c.BackupTo,
		"destination of continuous backups: s3://BUCKET/PATH, or a directory that all nodes of both sites share")
	f.IntVar(&c.BackupKeep, "backup-keep", c.BackupKeep,
		"number of daily backups to keep in --backup-to; 0 keeps all; unless it is set, a stored number stays")
	f.StringVar(&c.BackupEncryptTo, "backup-encrypt-to", c.BackupEncryptTo,
		"age public keys to which backups are encrypted, or none for plain backups of an encrypted cluster")
	f.StringVar(&c.BackupS3Endpoint, "backup-s3-endpoint", c.BackupS3Endpoint,
		"URL of an S3 store other than Amazon's, for --backup-to and --restore-from")
	f.StringVar(&c.BackupS3Region, "backup-s3-region", c.BackupS3Region, "region of that S3 bucket")
	f.StringVar(&c.BackupS3CA, "backup-s3-ca", c.BackupS3CA, "CA that verifies that S3 store (PEM; default: the system's CAs)")
	f.StringVar(&c.BackupS3CredentialsFile, "backup-s3-credentials-file", c.BackupS3CredentialsFile,
		"file with ACCESS_KEY:SECRET_KEY for that S3 store")
	f.StringVar(&c.RestoreFrom, "restore-from", c.RestoreFrom,
		"backups from which the deployment starts if all nodes of --sites are empty: s3://BUCKET/PATH or a directory")
	f.StringVar(&c.RestoreAt, "restore-at", c.RestoreAt, "point in time to restore, such as 2027-03-01T11:59:59Z (default: the latest)")
	f.StringVar(&c.RestoreBackup, "restore-backup", c.RestoreBackup, "ID of the backup to restore (default: the newest that has that time)")
	f.StringVar(&c.RestoreIdentityFile, "restore-identity-file", c.RestoreIdentityFile,
		"file with the age private key of an encrypted backup")
	f.StringVar(&c.RecoverFrom, "recover-from", c.RecoverFrom,
		"NODE@CLUSTER-ID: rebuild that cluster from one node's data, once, after it has lost its quorum; this can lose confirmed messages")
}

// Site is one site of the setting sites.
type Site struct {
	Name      string
	Addresses []string // of its nodes' link ports
}

// HasAny reports whether one of some link addresses is the site's.
func (s Site) HasAny(addresses []string) bool {
	return slices.ContainsFunc(addresses, func(a string) bool { return slices.Contains(s.Addresses, a) })
}

// DeclaredSites returns the sites of the setting sites, which must be valid.
func (c Config) DeclaredSites() []Site {
	sites, _ := ParseSites(c.Sites)
	return sites
}

// OtherSites is DeclaredSites without this node's site.
func (c Config) OtherSites() []Site {
	return slices.DeleteFunc(c.DeclaredSites(), func(s Site) bool { return s.Name == c.SiteName })
}

// ParseSites returns the sites in a value of the setting sites.
func ParseSites(value string) (sites []Site, err error) {
	var seen []string
	for _, item := range list(value) {
		name, address, ok := strings.Cut(item, "=")
		if !ok {
			return nil, fmt.Errorf("%q is not SITE=HOST:PORT, such as east=10.0.0.1:7500", item)
		}
		if err := errors.Join(placement.CheckSite(name), checkAddress(address, true)); err != nil {
			return nil, fmt.Errorf("%q: %w", item, err)
		}
		if slices.Contains(seen, address) {
			return nil, fmt.Errorf("%s is listed twice", address)
		}
		seen = append(seen, address)
		at := slices.IndexFunc(sites, func(s Site) bool { return s.Name == name })
		if at < 0 {
			at, sites = len(sites), append(sites, Site{Name: name})
		}
		sites[at].Addresses = append(sites[at].Addresses, address)
	}
	return sites, nil
}

// FirstMember returns the lowest id of the setting cluster.
func (c Config) FirstMember() uint64 {
	members, _ := c.Members() // the settings were validated
	return slices.Min(slices.Collect(maps.Keys(members)))
}

// Recovery returns the parts of the setting recover-from, or zeros if that is empty or malformed.
func (c Config) Recovery() (node uint64, cluster string) {
	left, cluster, _ := strings.Cut(c.RecoverFrom, "@")
	node, err := strconv.ParseUint(left, 10, 64)
	if err != nil || node == 0 || cluster == "" {
		return 0, ""
	}
	return node, cluster
}

// RestoreTime returns the setting restore-at, or the zero time.
func (c Config) RestoreTime() time.Time {
	at, _ := time.Parse(time.RFC3339, c.RestoreAt) // the settings were validated
	return at
}

// StatesBackupKeep reports whether backup-keep is given.
func (c Config) StatesBackupKeep() bool {
	return c.KeepsDefault || c.BackupKeep != api.DefaultBackupPlan().Keep
}

// BackupRecipients returns the setting backup-encrypt-to as a list.
func (c Config) BackupRecipients() []string { return list(c.BackupEncryptTo) }

// SitesSecrets returns the one or two secrets in sites-secret-file.
func (c Config) SitesSecrets() ([]string, error) {
	const shortest = 32
	secrets, err := secretsIn(c.SitesSecretFile)
	if slices.ContainsFunc(secrets, func(secret string) bool { return len(secret) < shortest }) {
		err = fmt.Errorf("the secret has fewer than %d characters: make one with openssl rand -hex 32", shortest)
	}
	if err != nil {
		return nil, Faults{fmt.Errorf("--sites-secret-file: %w", err)}
	}
	return secrets, nil
}

func (c Config) checkDeclared(f *Faults) {
	if c.Sites != "" {
		c.checkSites(f)
	}
	for _, r := range []struct{ key, value, needs, other string }{
		{"sites", c.Sites, "sites-secret-file", c.SitesSecretFile},
		{"sites-secret-file", c.SitesSecretFile, "sites", c.Sites},
		{"former-hosts", c.FormerHosts, "sites", c.Sites},
		{"replication-on-loss", c.ReplicationOnLoss, "replication-mode", c.ReplicationMode},
		{"backup-encrypt-to", c.BackupEncryptTo, "backup-to", c.BackupTo},
		{"backup-s3-endpoint", c.BackupS3Endpoint, "backup-s3-credentials-file", c.BackupS3CredentialsFile},
		{"restore-from", c.RestoreFrom, "sites", c.Sites},
		{"restore-at", c.RestoreAt, "restore-from", c.RestoreFrom},
		{"restore-backup", c.RestoreBackup, "restore-from", c.RestoreFrom},
		{"recover-from", c.RecoverFrom, "sites", c.Sites},
	} {
		if r.value != "" && r.other == "" {
			f.add(r.key, "needs --%s", r.needs)
		}
	}
	c.checkProtection(f)
	for _, place := range [][2]string{{"backup-to", c.BackupTo}, {"restore-from", c.RestoreFrom}} {
		if to := place[1]; to != "" && (strings.ContainsAny(to, "@?#") || (!strings.HasPrefix(to, "s3://") && !filepath.IsAbs(to))) {
			f.add(place[0], "must be s3://BUCKET/PATH, or the absolute path of a directory")
		}
	}
	if c.BackupKeep < 0 {
		f.add("backup-keep", "must be a number of backups, or 0 to keep all")
	}
	if c.RestoreAt != "" && c.RestoreTime().IsZero() {
		f.add("restore-at", "must be a time with its zone, such as 2027-03-01T11:59:59Z")
	}
	if node, _ := c.Recovery(); c.RecoverFrom != "" && node == 0 {
		f.add("recover-from", "must be NODE@CLUSTER-ID, with the ids that understudy status shows")
	}
}

func (c Config) checkProtection(f *Faults) {
	if !slices.Contains([]string{"", "sync", "bounded", "async"}, c.ReplicationMode) {
		f.add("replication-mode", "%q is not a mode: expected sync, bounded or async", c.ReplicationMode)
	} else if _, err := linkmode.Parse(c.ModeParameter()); c.ReplicationMode != "" && err != nil {
		f.add("replication-on-loss", "%v", err)
	}
	switch {
	case c.Failover != "" && c.Failover != FailoverAutomatic && c.Failover != FailoverManual:
		f.add("failover", "%q is not a mode: expected %s or %s", c.Failover, FailoverAutomatic, FailoverManual)
	case c.Failover == FailoverAutomatic && c.Witness == "":
		f.add("failover", "%s needs --witness", FailoverAutomatic)
	}
	if !(c.FailoverAfter >= failoverAfterDefault && c.FailoverAfter <= failoverAfterLongest) {
		f.add("failover-after", "%v seconds is out of range: expected 3s to 10m", c.FailoverAfter)
	}
}

// ModeParameter returns the settings for the replication mode as a value of the global parameter.
func (c Config) ModeParameter() []byte {
	keys := map[string]string{"link-confirm": c.ReplicationMode}
	if c.ReplicationOnLoss != "" {
		keys["link-on-loss"] = c.ReplicationOnLoss
	}
	value, _ := json.Marshal(keys) // a map of strings cannot fail
	return value
}

func (c Config) checkSites(f *Faults) {
	if c.PairFile != "" || c.Standby || c.LinkSeed != 0 || c.RabbitMQConfig {
		f.add("sites",
			"cannot be combined with --pair-file, --standby, --link-seed or RabbitMQ's configuration: it decides each site's role")
	}
	sites, err := ParseSites(c.Sites)
	members, invalid := c.Members()
	own := slices.IndexFunc(sites, func(s Site) bool { return s.Name == c.SiteName })
	switch {
	case err != nil:
		f.add("sites", "%v", err)
	case own < 0:
		f.add("site-name", "must be one of the names in --sites")
	case invalid != nil: // checkMembers reports it
	case len(sites[own].Addresses) < len(members):
		f.add("sites", "lists %d nodes of site %s, but --cluster has %d: list each one", len(sites[own].Addresses), c.SiteName,
			len(members))
	case members[c.NodeID] != "" && members[c.NodeID] != c.Peer:
		f.add("peer", "must be %s, as in --cluster, because the node joins under that address", members[c.NodeID])
	}
	if host, _, _ := net.SplitHostPort(c.Peer); host == "" || net.ParseIP(host).IsUnspecified() {
		f.add("peer", "needs a host at which the other nodes reach this one, because --sites is set")
	}
	if onLoopback(c.Link) && !onLoopback(c.Peer) {
		f.add("link", "is a loopback address, at which the other sites cannot reach this node")
	}
	c.checkDistinctPorts(f)
}

func onLoopback(address string) bool {
	host, _, _ := net.SplitHostPort(address) // another check reports a malformed address
	return platform.IsLoopback(host)
}

// checkDistinctPorts finds listeners that would stop the node at its start, so that a description with them is not written.
func (c Config) checkDistinctPorts(f *Faults) {
	all := []Listener{
		{"peer", c.Peer}, {"link", cmp.Or(c.Link, linkDefault)}, {"admin", c.Admin}, {"metrics", c.Metrics}, {"metrics-tls", c.MetricsTLS},
	}
	for _, p := range api.ClientPorts {
		all = append(all, Listener{p.Setting, c.Address(p)})
	}
	for i, a := range all {
		host, port, err := net.SplitHostPort(a.Address)
		for _, b := range all[:i] {
			otherHost, otherPort, _ := net.SplitHostPort(b.Address)
			if err == nil && port != "0" && port == otherPort && (host == otherHost || host == "" || otherHost == "") {
				f.add(a.Protocol, "has the same port as --%s", b.Protocol)
				f.add(b.Protocol, "has the same port as --%s", a.Protocol)
			}
		}
	}
}
