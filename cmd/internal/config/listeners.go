package config

import "strings"

// Listener is an item of --extra-listeners.
type Listener struct {
	Protocol string // amqp, amqps, or http for the admin port without TLS
	Address  string
}

// Extra returns --extra-listeners as a list.
func (c Config) Extra() (all []Listener) {
	for _, item := range list(c.ExtraListeners) {
		protocol, address, _ := strings.Cut(item, "://")
		all = append(all, Listener{protocol, address})
	}
	return all
}

func (c Config) checkExtraListeners(f *Faults) {
	for _, l := range c.Extra() {
		switch err := checkAddress(l.Address, false); {
		case l.Protocol != "amqp" && l.Protocol != "amqps" && l.Protocol != "http":
			f.add("extra-listeners", "%q is not a protocol: begin each address with amqp://, amqps:// or http://", l.Protocol)
		case err != nil:
			f.add("extra-listeners", "%v", err)
		case l.Protocol == "amqps" && c.AMQPS == "":
			f.add("extra-listeners", "amqps://%s requires --amqps", l.Address)
		}
	}
}
