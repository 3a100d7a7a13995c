package config

import (
	"github.com/understudy-mq/understudy/cmd/internal/cluster/startup"
	"github.com/understudy-mq/understudy/cmd/internal/host/certs"
)

// Start returns the settings from which package startup decides. They must have been validated.
func (c *Config) Start() startup.Settings {
	s := startup.Settings{
		Node:      c.NodeID,
		Peer:      c.Peer,
		Groups:    c.Groups,
		Sites:     c.Sites != "",
		Invited:   c.PairFile != "",
		Standby:   c.Standby,
		SeedNode:  c.LinkSeed,
		Discovery: c.RabbitMQ.Formation(),
		Primary: startup.Primary{
			Addresses: c.LinkSources(),
			TokenFile: c.LinkTokenFile,
			TLS:       certs.Files{Cert: c.LinkTLSCert, Key: c.LinkTLSKey, CA: c.LinkTLSCA},
		},
		FenceTokenFile: c.LinkFenceTokenFile,
	}
	if c.Cluster != "" {
		s.Members, _ = c.Members()
	}
	if !s.Sites { // the sites' answers name the nodes to join
		s.Join = c.JoinURLs()
	}
	if s.Discovery != nil {
		_, s.PeerIsRabbitMQ = c.RabbitMQ.Translated.Settings["peer"]
	}
	return s
}
