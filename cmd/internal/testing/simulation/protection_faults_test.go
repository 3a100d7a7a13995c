package simulation

import (
	"bytes"
	"errors"
	"io"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/host/datadir"
	"github.com/understudy-mq/understudy/internal/diskfault"
)

// insuredFaults last until the end of a run. Each returns the time in which the product must have noticed it.
var insuredFaults = []func(x *insured, standby *Site) time.Duration{
	func(x *insured, s *Site) time.Duration {
		partition(x.World, Names(x.primary.Nodes), Names(s.Nodes))
		return x.linkDetection()
	},
	func(x *insured, s *Site) time.Duration { // the standby then catches up slowly
		heal := partition(x.World, Names(x.primary.Nodes), Names(s.Nodes))
		time.Sleep(Between(x.random, 0, 15*time.Second))
		throttle(x.World, x.random, Names(x.primary.Nodes), Names(s.Nodes))
		heal()
		return x.linkDetection()
	},
	func(x *insured, s *Site) time.Duration {
		delay := Between(x.random, 0, 1500*time.Millisecond)
		x.Eventf("the paths to site %s take %v", s.Name, delay)
		for _, from := range x.primary.Nodes {
			for _, to := range s.Nodes {
				x.Network.SetDelay(from.Name, to.Name, delay)
			}
		}
		return x.linkDetection()
	},
	func(x *insured, _ *Site) time.Duration {
		Pick(x.random, []func() string{x.setClusterMode, x.setOwnMode})()
		return 0
	},
	func(x *insured, s *Site) time.Duration {
		for _, n := range x.someNodes(s) {
			n.Kill()
		}
		return faultDetection
	},
	func(x *insured, s *Site) time.Duration {
		partition(x.World, Names(x.someNodes(s)), []string{WitnessName})
		return faultDetection
	},
	func(x *insured, s *Site) time.Duration {
		partition(x.World, Names(x.someNodes(s)), []string{Pick(x.random, x.sidecars).host})
		return faultDetection
	},
	func(x *insured, s *Site) time.Duration {
		if s.hadDamage { // the restart would need the damaged file
			return 0
		}
		for _, n := range x.someNodes(s) {
			n.damageBody(datadir.LogDir, timedBody("early", 0))
		}
		if x.random.IntN(2) == 0 { // otherwise the primary supplies the body
			partition(x.World, Names(x.primary.Nodes), Names(s.Nodes))
		}
		return damageDetection
	},
}

// linkDetection is 0 without a witness, because a slow or broken link must never make the stated loss too small.
func (x *insured) linkDetection() time.Duration {
	if x.witnessed {
		return faultDetection
	}
	return 0
}

// someNodes returns at least one of a site's running nodes, if it has any.
func (x *insured) someNodes(s *Site) []*Node {
	nodes := s.Running()
	x.random.Shuffle(len(nodes), func(i, j int) { nodes[i], nodes[j] = nodes[j], nodes[i] })
	return nodes[:min(len(nodes), 1+x.random.IntN(4))]
}

// damageBody overwrites some bodies in a node's directory, after a restart that empties its caches.
func (n *Node) damageBody(dir string, bodies ...string) {
	w := n.world
	n.Stop()
	n.Start()
	time.Sleep(3 * time.Second)
	names, err := diskfault.FilesBelow(n.disk, dataDir+"/"+dir)
	w.Must("list "+dir, err)
	for _, name := range names {
		f, err := n.disk.OpenReadWrite(name, "")
		w.Must("open "+name, err)
		data, err := io.ReadAll(f)
		for _, body := range bodies {
			if at := bytes.Index(data, []byte(body)); at >= 0 && err == nil {
				_, err = f.WriteAt(make([]byte, len(body)), int64(at))
				w.Eventf("%s of %s is damaged", name, n.Name)
			}
		}
		w.Must("damage "+name, errors.Join(err, f.Close()))
	}
	n.Site.hadDamage = true
}
