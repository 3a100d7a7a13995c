package simulation

import (
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/config"
	"github.com/understudy-mq/understudy/internal/atrest"
)

// The settings that all nodes share.
const (
	stompPort = ":61613"
	amqpPort  = ":5672"
	mqttPort  = ":1883"
	adminPort = ":15672"
	peerPort  = ":7400"

	dataDir  = "/simulated/data"
	user     = "operator"
	password = "a simulated password"
)

// Site is one cluster.
type Site struct {
	Name  string
	Nodes []*Node

	world         *World
	lastID        int
	reboots       []time.Time  // the times at which any node rebooted
	keyFile       string       // the key file that all nodes share; empty without encryption
	keys          []atrest.Key // the keys in keyFile
	founders      int          // the number of nodes that formed the cluster
	hadWrongClock bool
	hadDamage     bool
	rejoins       chan *Node // a waiting receiver gets the next node that restarts for a rejoin
	served        sync.Map   // has the ids of the clusters that have admitted clients
	vhosts        []string   // the vhosts that workloads have created
	rules         map[string]placementRule
	busy          map[string]bool // the kinds of operation that are under way
}

// AddSite adds a cluster of nodes that form it together. The nodes of the site "a" are the machines
// "a1", "a2" and so on. They are not started yet, so that their settings can be changed.
func (w *World) AddSite(name string, nodes int) *Site {
	s := &Site{Name: name, world: w, founders: nodes, rules: map[string]placementRule{}, busy: map[string]bool{}}
	s.rejoins = make(chan *Node)
	w.Sites = append(w.Sites, s)
	var members []string
	for range nodes {
		n := s.addNode()
		members = append(members, fmt.Sprintf("%d=%s", n.Config.NodeID, n.Config.Peer))
	}
	for _, n := range s.Nodes {
		n.Config.Cluster = strings.Join(members, ",")
	}
	return s
}

// AddJoiner adds a node that joins the running cluster when it is started.
func (s *Site) AddJoiner() *Node {
	var urls []string
	for _, member := range s.Nodes {
		urls = append(urls, member.AdminURL())
	}
	n := s.addNode()
	n.Config.Join = strings.Join(urls, ",")
	return n
}

func (s *Site) addNode() *Node {
	s.lastID++
	id := s.lastID
	n := newNode(s, fmt.Sprint(s.Name, id))
	n.Config = config.Default()
	n.Config.NodeID = uint64(id)
	n.Config.Groups = 2
	n.Config.Data = dataDir
	n.Config.STOMP = stompPort
	n.Config.AMQP = amqpPort
	n.Config.MQTT = mqttPort
	n.Config.Admin = adminPort
	n.Config.Peer = n.Name + peerPort
	n.Config.PeerSecretOptional = true // proofs of a secret would slow every run down
	n.Config.DefaultUser = user
	n.Config.DefaultPass = password
	for _, other := range s.world.Nodes() {
		if other.Site != s {
			s.world.Network.SetDelay(n.Name, other.Name, remoteDelay)
			s.world.Network.SetDelay(other.Name, n.Name, remoteDelay)
		}
	}
	s.Nodes = append(s.Nodes, n)
	return n
}

// Start starts every node of the site. It does not wait until they are ready.
func (s *Site) Start() {
	for _, n := range s.Nodes {
		n.Start()
	}
}

// Running returns the nodes that have a process.
func (s *Site) Running() (running []*Node) {
	for _, n := range s.Nodes {
		if n.Running() {
			running = append(running, n)
		}
	}
	return running
}
