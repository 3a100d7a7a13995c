package manual

import (
	"context"
	"fmt"
	"maps"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/understudy-mq/understudy/interop/harness"
)

// The manual's two sites, as prefixes of their hosts' addresses.
const firstSite, secondSite = "10.0.0.", "10.0.1."

// sites simulates the manual's hosts: three at each of two sites.
type sites struct {
	*shell
	settings map[string]map[string]string // by host and key
	// primary and standby are the address prefixes of the sites that have these roles now. The pages
	// always show the first site as the primary.
	primary, standby string
}

var (
	hostComment = regexp.MustCompile(`^# (?:(?:add to )?/etc/\S+ )?on (each node|each standby node|[\d. and]+)\n`)
	hostAddress = regexp.MustCompile(`10\.0\.\d\.\d`)
	ownLine     = regexp.MustCompile(`(?m)^(node-id|peer|sudo install).*`)
)

// cast replaces the manual's primary and standby addresses in text with those of the sites that
// have these roles now.
func (s *sites) cast(text string) string {
	return strings.NewReplacer(firstSite, s.primary, secondSite, s.standby).Replace(text)
}

// hostsOf returns the hosts that a block's first line names, or none.
func (s *sites) hostsOf(text string) []string {
	switch m := hostComment.FindStringSubmatch(text); {
	case m == nil:
		return nil
	case m[1] == "each node":
		return []string{s.primary + "1", s.primary + "2", s.primary + "3"}
	case m[1] == "each standby node":
		return []string{s.standby + "1", s.standby + "2", s.standby + "3"}
	default:
		return hostAddress.FindAllString(s.cast(m[1]), -1)
	}
}

func loopbackOf(host string) string { return "127" + strings.TrimPrefix(host, "10") }

// follow runs a code block of the manual on each host that it names, and returns the output of the
// last.
func (s *sites) follow(language, text string) (output string) {
	s.t.Helper()
	hosts := s.hostsOf(text)
	if hosts == nil {
		output = s.run(s.cast(text), localhost)
	}
	for _, host := range hosts {
		// The pages show the first node, and ask the reader to substitute each node's address and id.
		own := ownLine.ReplaceAllStringFunc(s.cast(text),
			strings.NewReplacer(s.primary+"1", host, "id: 1", "id: "+host[len(host)-1:]).Replace)
		host := loopbackOf(host)
		if s.settings[host] == nil {
			s.file(filepath.Join(host, "etc", "first-password"), "PASSWORD\n")
			s.settings[host] = map[string]string{"amqp": ":5672", "admin": ":15672"}
		}
		if language == "yaml" {
			s.configure(host, own)
			continue
		}
		output = s.run(own, host)
		if strings.Contains(text, "systemctl restart") {
			s.awaitReady(host + ":" + s.ports["15692"])
		}
	}
	if strings.Contains(text, "systemctl start") || strings.Contains(text, "systemctl enable") {
		s.awaitVoters(hosts)
	}
	return strings.ReplaceAll(output, "127.0.", "10.0.")
}

// configure merges settings into a host's file. It writes default ports explicitly, so that
// localize can replace them with the test's ports.
func (s *sites) configure(host, text string) {
	settings := s.settings[host]
	for line := range strings.Lines(text) {
		if key, value, ok := strings.Cut(strings.TrimSpace(line), ": "); ok && !strings.HasPrefix(key, "#") {
			settings[key] = value
		}
	}
	if settings["link-tls-cert"] != "" && settings["link"] == "" {
		settings["link"] = ":7500"
	}
	var file strings.Builder
	for _, key := range slices.Sorted(maps.Keys(settings)) {
		fmt.Fprintf(&file, "%s: %s\n", key, settings[key])
	}
	s.file(filepath.Join(host, "etc", "understudy.yaml"), s.localize(file.String(), host))
}

// awaitVoters waits until all the hosts are ready, and are the voters of one cluster.
func (s *sites) awaitVoters(hosts []string) {
	s.t.Helper()
	for _, host := range hosts {
		s.awaitReady(loopbackOf(host) + ":" + s.ports["15692"])
	}
	list := "understudy nodes list --admin-url https://" + hosts[0] + ":15672 --admin-ca ca.crt --user admin:PASSWORD 2>&1 || true"
	err := harness.Await(harness.Patience, func(context.Context) error {
		if members := s.run(list, localhost); strings.Count(members, " voter") != len(hosts) {
			return fmt.Errorf("the members are\n%s", members)
		}
		return nil
	})
	if err != nil {
		s.t.Fatal(err)
	}
}
