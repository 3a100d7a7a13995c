package deployment

import (
	"errors"
	"fmt"
	"maps"
	"net"
	"path"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/understudy-mq/understudy/cmd/internal/config"
	"github.com/understudy-mq/understudy/cmd/internal/site/backup"
)

const (
	settingsFile = "understudy.yaml"
	hostFiles    = "/etc/understudy"
	podFiles     = "/etc/understudy/secret"
	// release is the name of the chart's release and of its Secret.
	release = "understudy"
	// secretDirectory has the files of that Secret.
	secretDirectory = "secret"

	peerPort           = "7400"
	sidecarMetricsPort = "15693"

	generated = "# Written by understudy deployment write, which replaces this file.\n"
)

// ports are the defaults of the listeners that other hosts use, by setting.
var ports = map[string]string{"link": "7500", "amqps": "5671", "admin": "15672", "metrics-tls": "15691"}

type object = map[string]any

func encode(v object) []byte {
	text, _ := yaml.Marshal(v) // maps and lists of strings and numbers cannot fail
	return append([]byte(generated), text...)
}

// protection returns the settings that are the same on all nodes. dir has their files.
func (w *writer) protection(dir string) object {
	settings := object{}
	switch {
	case w.Witness != "" && w.Witness != None:
		settings["failover"] = config.FailoverAutomatic
	case len(w.record.Hosts) > 1 || len(w.sites) > 1: // the default mode is sync, and unlike a setting it ends with the last standby
		settings["failover"] = config.FailoverManual
	}
	for key, value := range map[string]string{
		"witness": w.Witness, "backup-to": w.BackupTo, "backup-s3-endpoint": w.Store.Endpoint, "backup-s3-region": w.Store.Region,
		"former-hosts": strings.Join(w.record.Former, ","),
	} {
		if value != "" && value != None {
			settings[key] = value
		}
	}
	if w.BackupTo != None && w.record.BackupKey != "" {
		settings["backup-encrypt-to"] = w.record.BackupKey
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
	for _, step := range []func(site, string) error{w.readSettings, w.addNode} { // a node's settings have the others' ports
		for _, s := range w.sites {
			for _, host := range s.hosts {
				if err := step(s, host); err != nil {
					return err
				}
			}
		}
	}
	if w.Kubernetes {
		return w.addReleases()
	}
	return nil
}

// readSettings applies a node's own checks, so that no host gets settings with which it cannot start.
func (w *writer) readSettings(s site, host string) (err error) {
	file := filepath.Join(w.path, descriptionFile)
	given := slices.DeleteFunc([]*yaml.Node{w.settings, w.hostSettings[host]}, func(n *yaml.Node) bool { return n == nil })
	if w.own[host], err = config.Compose(w.baseSettings(s, host), file, given...); err == nil {
		err = checkBackupSettings(w.own[host])
	}
	if err == nil {
		return nil
	}
	faults := strings.Split(strings.ReplaceAll(err.Error(), "--backup-s3-", "--s3-"), "\n")
	for i, fault := range faults {
		if line := lineOfNamed(fault, given); line > 0 && !strings.Contains(fault, file) {
			faults[i] = fmt.Sprintf("%s (%s, line %d)", fault, file, line)
		}
	}
	return errors.New(strings.Join(faults, "\n"))
}

// checkBackupSettings finds what a node would notice only when it uses the settings.
func checkBackupSettings(own map[string]string) error {
	if from := own["restore-from"]; backup.InS3(from) && !isURL(from) {
		return errors.New("--restore-from: must name a bucket, as in s3://BUCKET/PATH")
	}
	if keys := own["backup-encrypt-to"]; keys != "" && keys != config.Unencrypted {
		if _, err := backup.ParseRecipients(config.Config{BackupEncryptTo: keys}.BackupRecipients()); err != nil {
			return fmt.Errorf("--backup-encrypt-to: %w", err)
		}
	}
	return nil
}

func (w *writer) addNode(s site, host string) error {
	if w.Kubernetes {
		return nil
	}
	dir := w.targetOf(s.name, host)
	w.add(dir, map[string][]byte{settingsFile: encode(w.withOwn(w.baseSettings(s, host), host))})
	w.targets = append(w.targets, dir)
	return w.addTarget(dir, "first-password", []string{host})
}

func (w *writer) withOwn(settings object, host string) object {
	for name, text := range w.own[host] {
		settings[name] = text
	}
	return settings
}

// address returns where others reach a listener of a host, whose port the operator's settings may have changed.
func (w *writer) address(host, setting string) string {
	port, text := ports[setting], w.own[host][setting]
	own := text[strings.LastIndex(text, ":")+1:]
	if _, err := strconv.Atoi(own); err == nil && !w.Kubernetes { // the chart's Services have fixed ports
		port = own
	}
	return net.JoinHostPort(host, port)
}

func (w *writer) baseSettings(s site, host string) object {
	id := func(host string) int { return slices.Index(w.record.Hosts[s.name], host) + 1 }
	var members, listed []string
	for _, member := range s.hosts {
		members = append(members, fmt.Sprintf("%d=%s", id(member), net.JoinHostPort(member, peerPort)))
	}
	for _, each := range w.sites {
		for _, member := range each.hosts {
			listed = append(listed, each.name+"="+w.address(member, "link"))
		}
	}
	settings := w.protection(hostFiles)
	maps.Copy(settings, object{
		"node-id": id(host), "peer": net.JoinHostPort(host, peerPort), "cluster": strings.Join(members, ","),
		"site-name": s.name, "sites": strings.Join(listed, ","), "data": "/var/lib/understudy/data", "default-user": "admin",
		"amqp": "off", "amqps": ":" + ports["amqps"], "admin": ":" + ports["admin"], "metrics-tls": ":" + ports["metrics-tls"],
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

// addReleases adds each site's values for the chart, and the files of the Secret that the sites share.
func (w *writer) addReleases() error {
	var listed []object
	names := []string{release + "." + w.Namespace + ".svc.cluster.local"}
	for _, s := range w.sites {
		listed = append(listed, object{"name": s.name, "domain": s.hosts[0]})
		names = append(names, s.hosts[0], "*."+s.hosts[0])
	}
	for _, s := range w.sites {
		values := object{"secret": release, "siteName": s.name, "sites": listed, "settings": w.withOwn(w.protection(podFiles), s.hosts[0])}
		w.add(s.name, map[string][]byte{"values.yaml": encode(values)})
		w.targets = append(w.targets, s.name)
	}
	return w.addTarget(secretDirectory, "password", names)
}
