package programs

import (
	"slices"
	"strings"
	"testing"
)

// transcript is what program "basics" prints, a line per step:
//
//   - declares the topic exchange basics.x and the queue basics.q (dead letters to the queue basics.dead), binds a.#
//   - publishes 100 persistent messages, bodies 1 to 100, with confirms and the mandatory flag to basics.x with key a.b
//   - asks for the queue's depth by a passive declare
//   - consumes with a prefetch of 10 until it holds 10, and asks again
//   - acks the first eight with one multiple ack, nacks the ninth with requeue, rejects the tenth without requeue, acks the rest
//   - gets the dead letter of the tenth and reads its x-death
//   - publishes an unroutable message
//   - declares an exclusive queue and asks for it on another connection
//   - declares basics.q with other arguments, then passively a queue that is not there, each on a channel of its own
//   - lets a message expire in basics.ttl (50 ms, dead letters to basics.dead)
//   - publishes and gets a message with headers of every type, then its 13 properties but for the cluster id
//   - publishes and gets 5 MiB
//   - consumes as "watcher" from a queue that is then deleted
//   - sends the request 21 to a server at basics.rpc over direct reply-to
//   - closes
var transcript = []string{
	"declared: 0 messages, 0 consumers",
	"confirmed: 100 of 100",
	"waiting: 100",
	"prefetch 10: 10 in hand, 90 waiting",
	"drained: 100 distinct, again: 9",
	"dead: 10, rejected from basics.q",
	"returned: 312 NO_ROUTE zzz",
	"exclusive: 405",
	"inequivalent: 406",
	"missing: 404",
	"dead: late, expired from basics.ttl",
	"headers: s=text i=-7 l=1099511627776 b=true d=1.5 t=1700000000 x=00ff n=k:v a=1,two v=null",
	"properties: text/plain utf-8 2 5 corr reply 60000 msg 1700000000 kind guest app",
	"large: 5242880 bytes, the same",
	"cancelled: watcher",
	"rpc: 42",
	"closed",
}

// Basics runs the program "basics" and compares its output with the expected lines. missing names
// the headers whose type the library cannot write or read, which the program leaves out.
func (c Client) Basics(t *testing.T, url string, missing ...string) {
	t.Helper()
	c.Prints(t, url, "basics", without(transcript, missing)...)
}

// Older runs the tutorials, Basics and Failover with a release of the library that is about two
// years old: applications often pin one, and it may meet faults that the newest release hides.
func (c Client) Older(t *testing.T, missing ...string) {
	t.Helper()
	t.Run("tutorials", func(t *testing.T) { c.Tutorials(t, Broker(t)) })
	t.Run("basics", func(t *testing.T) { c.Basics(t, Broker(t), missing...) })
	t.Run("failover", func(t *testing.T) { c.Failover(t) })
}

// Prints runs a program, and checks that it prints the lines and exits.
func (c Client) Prints(t *testing.T, url, program string, lines ...string) {
	t.Helper()
	p := c.Start(t, []string{"AMQP_URL=" + url}, program)
	p.Says(lines...)
	p.Ends()
}

func without(lines, missing []string) []string {
	out := slices.Clone(lines)
	for i, line := range out {
		out[i] = strings.Join(slices.DeleteFunc(strings.Fields(line), func(w string) bool {
			key, _, assigned := strings.Cut(w, "=")
			return assigned && slices.Contains(missing, key)
		}), " ")
	}
	return out
}
