package witness

import (
	"context"
	"errors"

	"github.com/understudy-mq/understudy/cmd/internal/config"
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
	// InstanceRole lets an S3 witness without a TokenFile use the role of the cloud instance.
	InstanceRole bool
}

// A Witness has two keys in the store: one for the failover record of a primary and its standby,
// and a scratch key for tests of the store.
type Witness struct {
	Record, Scratch Store
	client          *client
}

// Open prepares the use of a witness. It does not contact the store.
func Open(o Options) (*Witness, error) {
	at, err := config.ParseWitnessURL(o.URL)
	if err != nil {
		return nil, err
	}
	c, err := newClient(at, o)
	if err != nil {
		return nil, err
	}
	record, scratch := at.Path+"/record", at.Path+"/scratch"
	var forRecord, forScratch protocol
	switch at.Kind {
	case "consul":
		forRecord = &consul{c, record, at.Query.Get("dc")}
		forScratch = &consul{c, scratch, at.Query.Get("dc")}
	case "etcd":
		forRecord = &etcd{client: c, key: []byte(record)}
		forScratch = &etcd{client: c, key: []byte(scratch)}
	default:
		b, err := openBucket(c, at.Query.Get("region"), scratch, o.InstanceRole)
		if err != nil {
			return nil, err
		}
		forRecord = s3{b, record}
		forScratch = s3{b, scratch}
	}
	return &Witness{Record: key{forRecord, &c.members}, Scratch: key{forScratch, &c.members}, client: c}, nil
}

// Close closes idle connections, and ends the lookups of the store's names.
func (w *Witness) Close() {
	w.client.members.names.Close()
	for _, c := range w.client.http {
		c.CloseIdleConnections()
	}
}
