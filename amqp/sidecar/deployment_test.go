package sidecar

import (
	"strings"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/internal/facts"
)

// The operator has configured the nodes a and b, and the sidecar has learned of c. Its connections use the deployment "old". A word
// such as a=new is a greeting. The result has the nodes that may get a new connection's password.
func TestOnlyAConfiguredAddressLeadsToAnotherDeploymentAndOnlyAfterAWait(t *testing.T) {
	facts.Table{
		"a=old b=new c=old":                                 "a c",
		"a=new b=new wait=1h":                               "",
		"a=new b=new missed wait=2s":                        "",
		"a=new b=new c=new missed wait=3s":                  "a b",
		"a=new b=new missed c=old wait=3s":                  "c",
		"a=old b=new missed wait=59s":                       "a", // it may only be restarting
		"a=old b=new missed wait=1m":                        "b",
		"a=old c=new missed wait=1h":                        "a",
		"a=old b=new down=b missed wait=1h":                 "a",
		"a=new b=new opened=a":                              "",
		"a=new b=new missed wait=3s opened=a c=new":         "a b c",
		"a=new b=new missed wait=3s opened=a c=new b=old":   "a c",
		"a=new missed wait=3s opened=a c=new a=other b=old": "b", // the addresses are right again
		"a=old b=old starting=a starting=b missed wait=1h":  "a b",
	}.Check(t, func(situation string) (result string) {
		withSidecar(t, Options{URLs: []string{"a", "b"}}, func(r *rig) {
			x := &nodes{s: r.Sidecar, all: []*node{{name: "a", configured: true}, {name: "b", configured: true}, {name: "c"}}}
			x.known = "old"
			named := func(name string) *node { return x.all[strings.Index("abc", name)] }
			for word, value := range facts.Words(situation) {
				switch word {
				case "wait":
					time.Sleep(value.Duration())
				case "missed":
					x.missedSince = time.Now()
				case "down":
					named(string(value)).up = false
				case "opened":
					x.pin(&link{node: named(string(value)), deployment: named(string(value)).deployment})
				case "starting": // it does not know its deployment yet
					x.greeted(&link{node: named(string(value)), unavailable: true}, wish{})
				default:
					named(word).up = true
					x.greeted(&link{node: named(word), deployment: string(value)}, wish{})
				}
			}
			for _, n := range x.all {
				result = facts.Result(result, facts.If(x.fits(wish{}, n, n.deployment), n.name))
			}
		})
		return result
	})
}
