package config

import (
	"errors"
	"fmt"
	"net/url"
	"regexp"
	"slices"
	"strings"
)

func (c Config) checkWitness(f *Faults) {
	if (c.WitnessTLSCert == "") != (c.WitnessTLSKey == "") {
		f.add("witness-tls-cert", "must be set together with --witness-tls-key")
	}
	if c.Witness == "" {
		if c.WitnessTokenFile+c.WitnessTLSCert+c.WitnessTLSCA != "" {
			f.add("witness", "is required by --witness-token-file and the --witness-tls settings")
		}
	} else if _, err := ParseWitnessURL(c.Witness); err != nil {
		f.add("witness", "%v", err)
	}
}

// WitnessURL is the parsed setting witness.
type WitnessURL struct {
	Kind, Path string
	Hosts      []string // the store's servers, each as HOST or HOST:PORT
	Secure     bool
	Query      url.Values
}

const witnessForms = "use consul://HOST:PORT/PATH, etcd://HOST:PORT/PATH or s3://HOST[:PORT]/BUCKET/PATH, " +
	"with +http after the scheme for a store without TLS, and commas between several HOST:PORT"

var (
	witnessParameters = map[string][]string{"consul": {"dc"}, "etcd": nil, "s3": {"region"}}
	plainPath         = regexp.MustCompile(`^\w[\w.-]*(/\w[\w.-]*)*$`)
	witnessParts      = regexp.MustCompile(`(?s)^([^/]*://)([^/?#]*)(.*)$`)
)

// ParseWitnessURL returns an error if a URL does not name a witness.
func ParseWitnessURL(text string) (at WitnessURL, err error) {
	if strings.Contains(text, "@") { // the text may hold a password, so it is not repeated
		return at, errors.New("the witness URL must not contain credentials: put them into the file of --witness-token-file")
	}
	var u *url.URL
	hasNames, hasPorts := true, true
	for _, single := range splitHosts(text) {
		if u, err = url.Parse(single); err != nil {
			return at, fmt.Errorf("the witness %q is not a URL: %s", text, witnessForms)
		}
		hasNames = hasNames && u.Hostname() != ""
		hasPorts = hasPorts && u.Port() != ""
		if !slices.Contains(at.Hosts, u.Host) {
			at.Hosts = append(at.Hosts, u.Host)
		}
	}
	kind, plain := strings.CutSuffix(u.Scheme, "+http")
	at.Kind = kind
	at.Path = strings.Trim(u.Path, "/")
	at.Secure = !plain
	at.Query, err = url.ParseQuery(u.RawQuery)
	allowed, known := witnessParameters[kind]
	switch {
	case !known, err != nil, !hasNames, u.Fragment != "", !hasPorts && kind != "s3":
		return at, fmt.Errorf("the witness %q is not understood: %s", text, witnessForms)
	case !plainPath.MatchString(at.Path), kind == "s3" && !strings.Contains(at.Path, "/"):
		return at, fmt.Errorf("the witness %q needs a path of letters, digits, dots and hyphens: %s", text, witnessForms)
	}
	for name := range at.Query {
		if !slices.Contains(allowed, name) {
			return at, fmt.Errorf("the witness %q has the unknown parameter %s: Consul takes dc, and S3 takes region", text, name)
		}
	}
	return at, nil
}

// splitHosts returns one URL for each host that a URL lists.
func splitHosts(text string) (urls []string) {
	parts := witnessParts.FindStringSubmatch(text)
	if parts == nil {
		return []string{text}
	}
	for host := range strings.SplitSeq(parts[2], ",") {
		urls = append(urls, parts[1]+host+parts[3])
	}
	return urls
}
