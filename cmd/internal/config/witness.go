package config

import (
	"errors"
	"fmt"
	"net"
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
	Kind, Host, Path string
	Secure           bool
	Query            url.Values
}

const witnessForms = "use consul://HOST:PORT/PATH, etcd://HOST:PORT/PATH or s3://HOST[:PORT]/BUCKET/PATH, " +
	"with +http after the scheme for a store without TLS"

var (
	witnessParameters = map[string][]string{"consul": {"dc"}, "etcd": nil, "s3": {"region"}}
	plainPath         = regexp.MustCompile(`^\w[\w.-]*(/\w[\w.-]*)*$`)
)

// ParseWitnessURL returns an error if a URL does not name a witness.
func ParseWitnessURL(text string) (at WitnessURL, err error) {
	u, err := url.Parse(text)
	if strings.Contains(text, "@") { // the text may hold a password, so it is not repeated
		return at, errors.New("the witness URL must not contain credentials: put them into the file of --witness-token-file")
	}
	if err != nil {
		return at, fmt.Errorf("the witness %q is not a URL: %s", text, witnessForms)
	}
	kind, plain := strings.CutSuffix(u.Scheme, "+http")
	at = WitnessURL{Kind: kind, Host: u.Host, Path: strings.Trim(u.Path, "/"), Secure: !plain}
	at.Query, err = url.ParseQuery(u.RawQuery)
	allowed, known := witnessParameters[kind]
	_, port, _ := net.SplitHostPort(u.Host)
	switch {
	case !known, err != nil, u.Hostname() == "", u.Fragment != "", port == "" && kind != "s3":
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
