package simulation

import (
	"fmt"
	"math/rand/v2"
	"path/filepath"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/understudy-mq/understudy/cmd/internal/config"
	"github.com/understudy-mq/understudy/cmd/internal/host/keyring"
	"github.com/understudy-mq/understudy/internal/atrest"
	"github.com/understudy-mq/understudy/replication/durable"
)

// Cluster returns a function that builds one site, "a", with a number of nodes.
func Cluster(nodes int) Shape {
	return func(w *World) {
		w.AddSite("a", nodes).Start()
		w.AwaitReady()
	}
}

// AnyCluster builds one site whose size and settings the seed chooses: 1 to 7 nodes with replicas,
// up to two proxies, zones, encryption and a link port.
func AnyCluster(w *World) {
	random := w.Random("cluster")
	size := Pick(random, []int{1, 2, 3, 3, 3, 3, 4, 4, 5, 5, 6, 7})
	s := addAnySite(w, random, "a", size, Pick(random, []int{0, 0, 0, 1, 1, 2}))
	if random.IntN(2) == 0 {
		w.Eventf("shape: the nodes have a link port")
		for _, n := range s.Nodes {
			n.ServeLink()
		}
	}
	s.Start()
	w.AwaitReady()
}

// addAnySite adds a site of a given size with random settings.
func addAnySite(w *World, random *rand.Rand, name string, size, proxies int) *Site {
	zones := Pick(random, []int{0, 0, 2, 3})
	replaceAfter := Pick(random, []float64{8, 300})
	encrypt := random.IntN(3) == 0
	w.Eventf("shape: site %s has %d nodes, %d proxies, %d zones, replacement after %v s, encryption %v",
		name, size, proxies, zones, replaceAfter, encrypt)

	s := w.AddSite(name, min(size, 3))
	for len(s.Nodes) < size {
		s.AddJoiner()
	}
	for range proxies {
		s.AddJoiner().Config.Role = config.RoleProxy
	}
	if encrypt {
		s.keyFile = filepath.Join(w.t.TempDir(), "keys")
		w.Must("write the key", s.writeKeys(atrest.NewKey()))
	}
	for i, n := range s.Nodes {
		n.Config.ReplaceAfterSeconds = replaceAfter
		n.Config.EncryptionKeyFile = s.keyFile
		if zones > 0 {
			n.Config.Zone = fmt.Sprint("zone-", i%zones+1)
		}
	}
	return s
}

// writeKeys replaces the site's key file, which is a real one. The first key is the current one.
func (s *Site) writeKeys(keys ...atrest.Key) error {
	var text string
	for _, key := range keys {
		text += keyring.Encode(key) + "\n"
	}
	s.keys = keys
	return durable.Replace(vfs.Default, s.keyFile, []byte(text))
}
