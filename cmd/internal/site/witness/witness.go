package witness

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/url"
	"regexp"
	"slices"
	"strings"

	"github.com/understudy-mq/understudy/internal/platform"
)

// ErrConflict is Swap's error if the store has another version. Nothing was written.
var ErrConflict = errors.New("the value was changed by another writer")

// A Version identifies a stored value. It is "" if the key does not exist.
type Version string

// A Store is one key in a witness.
type Store interface {
	// Get returns the value and its version.
	Get(ctx context.Context) ([]byte, Version, error)
	// Swap stores a value if the key is still at the version.
	Swap(ctx context.Context, version Version, value []byte) error
}

// Options say where the witness is, and how to authenticate to it.
type Options struct {
	URL string
	// TokenFile holds Consul's ACL token, USER:PASSWORD for etcd, or ACCESS_KEY:SECRET_KEY for S3.
	TokenFile     string
	CA, Cert, Key string        // PEM files; without CA, the system's CAs are trusted
	Host          platform.Host // has the network and the token file
}

// A Witness has the key of a pair's record, and a scratch key for tests of the store.
type Witness struct {
	Record, Scratch Store
	client          *client
}

// Open prepares the use of a witness. It does not contact the store.
func Open(o Options) (*Witness, error) {
	at, err := parse(o.URL)
	if err != nil {
		return nil, err
	}
	c, err := newClient(at, o)
	if err != nil {
		return nil, err
	}
	w := &Witness{client: c}
	for store, key := range map[*Store]string{&w.Record: at.path + "/record", &w.Scratch: at.path + "/scratch"} {
		switch at.kind {
		case "consul":
			*store = &consul{c, key, at.query.Get("dc")}
		case "etcd":
			*store = &etcd{client: c, key: []byte(key)}
		default:
			if *store, err = openS3(c, key, at.query.Get("region")); err != nil {
				return nil, err
			}
		}
	}
	return w, nil
}

// Close closes idle connections.
func (w *Witness) Close() { w.client.http.CloseIdleConnections() }

// CheckURL returns an error if a URL does not name a witness.
func CheckURL(text string) error {
	_, err := parse(text)
	return err
}

type location struct {
	kind, host, path string
	secure           bool
	query            url.Values
}

const forms = "use consul://HOST:PORT/PATH, etcd://HOST:PORT/PATH or s3://HOST[:PORT]/BUCKET/PATH, " +
	"with +http after the scheme for a store without TLS"

var (
	parameters = map[string][]string{"consul": {"dc"}, "etcd": nil, "s3": {"region"}}
	plainPath  = regexp.MustCompile(`^\w[\w.-]*(/\w[\w.-]*)*$`)
)

func parse(text string) (at location, err error) {
	u, err := url.Parse(text)
	if strings.Contains(text, "@") { // the text may hold a password, so it is not repeated
		return at, errors.New("the witness URL must not contain credentials: put them into the file of --witness-token-file")
	}
	if err != nil {
		return at, fmt.Errorf("the witness %q is not a URL: %s", text, forms)
	}
	kind, plain := strings.CutSuffix(u.Scheme, "+http")
	at = location{kind: kind, host: u.Host, path: strings.Trim(u.Path, "/"), secure: !plain}
	at.query, err = url.ParseQuery(u.RawQuery)
	allowed, known := parameters[kind]
	_, port, _ := net.SplitHostPort(u.Host)
	switch {
	case !known, err != nil, u.Hostname() == "", u.Fragment != "", port == "" && kind != "s3":
		return at, fmt.Errorf("the witness %q is not understood: %s", text, forms)
	case !plainPath.MatchString(at.path), kind == "s3" && !strings.Contains(at.path, "/"):
		return at, fmt.Errorf("the witness %q needs a path of letters, digits, dots and hyphens: %s", text, forms)
	}
	for name := range at.query {
		if !slices.Contains(allowed, name) {
			return at, fmt.Errorf("the witness %q has the unknown parameter %s: Consul takes dc, and S3 takes region", text, name)
		}
	}
	return at, nil
}
