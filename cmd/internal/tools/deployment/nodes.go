package deployment

import (
	"fmt"
	"maps"
	"net"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/pflag"
	"go.yaml.in/yaml/v3"

	"github.com/understudy-mq/understudy/cmd/internal/config"
	"github.com/understudy-mq/understudy/cmd/internal/tools/console"
)

const (
	hostFiles = "/etc/understudy"
	podFiles  = "/etc/understudy/secret"
	// release is the name of the chart's release and of its Secret.
	release = "understudy"
	// secretDirectory has the files of that Secret.
	secretDirectory = "secret"

	peerPort           = "7400"
	linkPort           = "7500"
	clientPort         = "5671"
	adminPort          = "15672"
	metricsPort        = "15691"
	sidecarMetricsPort = "15693"

	generated = "# Written by understudy deployment write, which replaces this file.\n"
)

type object = map[string]any

func encode(v object) []byte {
	text, _ := yaml.Marshal(v) // maps and lists of strings and numbers cannot fail
	return append([]byte(generated), text...)
}

// protection returns the settings that are the same on all nodes. dir has their files.
func (w *writer) protection(dir string) object {
	settings := object{}
	switch {
	case w.Witness != "" && w.Witness != None: // it makes the replication synchronous
		settings["failover"] = config.FailoverAutomatic
	case len(w.sites) > 1:
		settings["replication-mode"] = "sync"
		settings["failover"] = config.FailoverManual
	case len(w.record.Hosts) > 1: // the remaining site of a pair
		settings["failover"] = config.FailoverManual
	}
	for key, value := range map[string]string{
		"witness": w.Witness, "backup-to": w.BackupTo, "backup-s3-endpoint": w.Store.Endpoint, "backup-s3-region": w.Store.Region,
	} {
		if value != "" && value != None {
			settings[key] = value
		}
	}
	for key, name := range map[string]string{
		"witness-tls-ca": "witness-ca.crt", "witness-token-file": "witness-token",
		"backup-s3-ca": "s3-ca.crt", "backup-s3-credentials-file": "s3-credentials",
	} {
		if w.shared[name] != nil {
			settings[key] = path.Join(dir, name)
		}
	}
	return settings
}

func (w *writer) addNodes() error {
	for _, s := range w.sites {
		for _, host := range s.hosts {
			if !slices.Contains(w.record.Hosts[s.name], host) {
				w.record.Hosts[s.name] = append(w.record.Hosts[s.name], host)
			}
		}
	}
	for _, s := range w.sites {
		for _, host := range s.hosts {
			settings := w.hostSettings(s, host)
			if err := validate(settings); err != nil {
				return err
			}
			if dir := filepath.Join("hosts", host); !w.Kubernetes {
				w.addTarget(dir, "first-password", []string{host})
				w.add(dir, map[string][]byte{"understudy.yaml": encode(settings)})
				w.targets = append(w.targets, dir)
			}
		}
	}
	if w.Kubernetes {
		w.addReleases()
	}
	return w.err
}

func (w *writer) hostSettings(s site, host string) object {
	id := func(host string) int { return slices.Index(w.record.Hosts[s.name], host) + 1 }
	var members, listed []string
	for _, member := range s.hosts {
		members = append(members, fmt.Sprintf("%d=%s", id(member), net.JoinHostPort(member, peerPort)))
	}
	for _, each := range w.sites {
		for _, member := range each.hosts {
			listed = append(listed, each.name+"="+net.JoinHostPort(member, linkPort))
		}
	}
	settings := w.protection(hostFiles)
	maps.Copy(settings, object{
		"node-id": id(host), "peer": net.JoinHostPort(host, peerPort), "cluster": strings.Join(members, ","),
		"site-name": s.name, "sites": strings.Join(listed, ","), "data": "/var/lib/understudy/data", "default-user": "admin",
		"amqp": "off", "amqps": ":" + clientPort, "admin": ":" + adminPort, "metrics-tls": ":" + metricsPort,
	})
	for key, name := range map[string]string{
		"default-pass-file": "first-password", "sites-secret-file": "sites-secret", "peer-secret-file": "peer-secret",
		"tls-cert": "tls.crt", "admin-tls-cert": "tls.crt", "metrics-tls-cert": "tls.crt", "admin-ca": "ca.crt",
		"tls-key": "tls.key", "admin-tls-key": "tls.key", "metrics-tls-key": "tls.key",
	} {
		settings[key] = path.Join(hostFiles, name)
	}
	return settings
}

// validate applies a node's own checks, so that no host gets settings with which it cannot start.
func validate(settings object) error {
	flags := pflag.NewFlagSet("serve", pflag.ContinueOnError)
	config.Flags(flags)
	var environ []string
	for key, value := range settings {
		environ = append(environ, fmt.Sprintf("%s=%v", config.Variable(key), value))
	}
	loaded, err := config.Load(flags, "", environ)
	if err == nil {
		err = loaded.Config.Validate()
	}
	if err != nil {
		return console.Usagef("%s", strings.ReplaceAll(err.Error(), "--backup-s3-", "--s3-"))
	}
	return nil
}

// addReleases adds each site's values for the chart, and the files of the Secret that the sites share.
func (w *writer) addReleases() {
	var listed []object
	names := []string{release + "." + w.Namespace + ".svc.cluster.local"}
	for _, s := range w.sites {
		listed = append(listed, object{"name": s.name, "domain": s.hosts[0]})
		names = append(names, s.hosts[0], "*."+s.hosts[0])
	}
	w.addTarget(secretDirectory, "password", names)
	for _, s := range w.sites {
		values := object{"secret": release, "siteName": s.name, "sites": listed, "settings": w.protection(podFiles)}
		w.add(s.name, map[string][]byte{"values.yaml": encode(values)})
		w.targets = append(w.targets, s.name)
	}
}
