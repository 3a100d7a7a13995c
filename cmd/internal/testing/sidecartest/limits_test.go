package sidecartest

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/config"
	"github.com/understudy-mq/understudy/cmd/internal/testing/nodetest"
)

// limitCase reaches a limit as a client. Each try has a new vhost.
type limitCase struct {
	row string // the first cell in docs/limits.md, or its beginning
	// over is at+1 unless the client cannot count as the broker does. at is 0 if the result beyond the limit has a count
	// that shows all up to the limit to be accepted.
	at, over int
	// try uses n of what is limited, and returns what the client sees. It returns nil if all was accepted.
	try func(p probe, n int) any
	// These are regular expressions. The result at the limit is nil by default.
	within, beyond string
	lenient        bool // the sidecar may accept what a node refuses
	sidecarOnly    bool
	settings       func(*config.Config)
}

// probe is a site with the address of either its node or its sidecar.
type probe struct {
	*site
	to string
}

const reported = ", and limit-reached$"

// run returns what the client sees at the limit and beyond it.
func (c limitCase) run(t *testing.T, direct bool) (results [2]string) {
	withPreparedSite(t, func(s *site) {
		if c.settings != nil {
			c.settings(&s.settings)
		}
	}, func(s *site) {
		p := probe{s, s.address}
		if direct {
			p.to = s.direct()
		}
		if c.at > 0 {
			results[0] = c.see(p, c.at)
			nodetest.Call(s.T, s.n, "DELETE", "/api/vhosts/%2f", "", 204)
			time.Sleep(time.Second)
			nodetest.Call(s.T, s.n, "PUT", "/api/vhosts/%2f", "", 201)
		}
		results[1] = c.see(p, cmp.Or(c.over, c.at+1))
	})
	return results
}

// see returns the result of try, and says whether it was late, and whether the node's problems name the row.
func (c limitCase) see(p probe, n int) string {
	began := time.Now()
	result := strings.Replace(fmt.Sprint(c.try(p, n)), "sidecar: ", "", 1) // the sidecar signs its own refusals
	if time.Since(began) > 5*time.Minute {
		result += ", after minutes"
	}
	time.Sleep(2 * time.Second)
	if _, problems := nodetest.Ask(p.T, p.n, "/api/problems"); strings.Contains(problems, strings.ReplaceAll(c.row, "`", "")) {
		result += ", and limit-reached"
	}
	return result
}

func (c limitCase) check(t *testing.T) {
	got := c.run(t, false)
	if !c.sidecarOnly {
		direct := c.run(t, true)
		if got != direct && (!c.lenient || got != [2]string{direct[0], fmt.Sprint(nil)}) {
			t.Errorf("behind the sidecar, the client sees\n%.300q\nand directly\n%.300q", got, direct)
		}
		got = direct
	}
	if want := cmp.Or(c.within, "^<nil>$"); c.at > 0 && !regexp.MustCompile("(?s)"+want).MatchString(got[0]) {
		t.Errorf("at the limit, the client sees %.300q, want %s", got[0], want)
	}
	if !regexp.MustCompile("(?s)" + c.beyond).MatchString(got[1]) {
		t.Errorf("beyond the limit, the client sees %.300q, want %s", got[1], c.beyond)
	}
}

var limitCases = map[string][]limitCase{"0-9-1": limits091, "1.0": limits10, "sessions": sessionLimits}

func TestAClientSeesEachLimitAsTheManualSays(t *testing.T) {
	for group, cases := range limitCases {
		for _, c := range cases {
			t.Run(group+"/"+c.row, c.check)
		}
	}
}

// testedElsewhere has the directory and the name of a test for each row without a case. Rows are given by their beginnings.
var testedElsewhere = map[string]string{
	"largest allowed value of":                        "cmd/internal/config TestValidateListsEveryFaultAtOnce",
	"highest value of `frame-max`":                    "cmd/internal/config TestUnusableClientSettingsAreRefused",
	"work to route a dead letter":                     "core TestMessagesThatCannotBeRoutedWithinBudgetWait",
	"backlog that dead letters may join":              "core TestGrowthPausesDuringAMemoryAlarmUntilItEndsOrConsumersMakeRoom",
	"copies that a dead-letter loop":                  "core TestRingsOfDeadLettersEndAndAreReported",
	"length of the regular expression":                "session/auth TestPatternsAreBoundedAndLinear",
	"compiled size of a regular":                      "core/pattern TestAnOversizedPatternOfAUserIsRefusedBeforeItIsExpanded",
	"work of the regular expression":                  "cmd/internal/text/namefilter TestAFilterStopsAtItsWorkLimitButNotForManyNames",
	"further work of such a filter":                   "cmd/internal/text/namefilter TestAFilterStopsAtItsWorkLimitButNotForManyNames",
	"work to close a channel":                         "core TestATeardownInSlicesHasTheResultOfOneAtOnce",
	"work by which a vhost may exceed":                "core TestPipelinedWorkOfOneVhostDoesNotHoldUpAnother",
	"failed logins of a user":                         "session/auth TestFailuresOfOneSourceAreLimited",
	"publishes and acknowledgements in all":           "core TestTheLimitsOfASessionCoverAllItsChannels",
	"consumers of a named session":                    "core TestTheLimitsOfASessionCoverAllItsChannels",
	"unacknowledged deliveries of a named":            "core TestDeliveriesToANamedSessionPauseAtItsLimit",
	"unsettled stream deliveries":                     "amqp/endpoint TestAReaderThatOnlyTheBrokersLimitStopsIsReported",
	"connections of a node":                           "amqp TestConnectionLimitsAreReportedWhenReached",
	"connections in their handshake":                  "amqp TestHandshakesAreCapped",
	"size of one admin API response":                  "cmd/internal/admin TestRelayRefusesBridgesAndLongResponses",
	"different publisher names (`x-pub-name`) in all": "core TestTheGroupRemembersABoundedNumberOfPublishes",
	"deduplication ids of a group":                    "core TestDeduplicationIDsThatTheGroupEvictsAreCounted",
	"positions of a stream":                           "core TestAStreamRefusesAPositionBeyondItsLimit",
	"name of a position":                              "core/internal/positions TestANameMustBeAShortText",
	"positions of ended stream readers":               "core TestAForgottenStreamPositionIsCounted",
	"exact sessions of a user":                        "core TestAUserHasALimitedNumberOfKeptSessions",
	"input and deliveries that a sidecar":             "cmd/internal/testing/sidecartest TestALossBeyondTheMemoryLimitIsReported",
	"partly received messages of a connection in a":   "amqp/sidecar/internal/state TestAnApplicationHearsOfTheLimitOfWholeMessages",
	"properties of interleaved messages":              "cmd/internal/testing/sidecartest TestInterleavedMessagesBeyondTheLimitCloseOneConnection",
	"memory limit from which a sidecar":               "cmd/internal/testing/sidecartest TestTheLinksOfAllConnectionsShareTheMemoryLimit",
	"confirmed messages that the Go helper":           "session/resume TestPublisherRemembersWithinBounds",
}

// untested has the reason for each row without a test.
var untested = map[string]string{
	"size of a message's `x-death` history": "needs thousands of queues in a chain, and is decided by core without a connection",
	"size of the arguments of a":            "no AMQP client reaches it, because a method or a performative has at most 128 KiB",
	"size of a policy's definition":         "concerns the HTTP API only",
	"keys of deduplicating exchanges":       "needs a million keys, and is decided by core in the same way for every connection",
	"connections that are in their":         "needs 32,768 sockets, and is decided before a connection has a protocol",
	"sessions of other users with one id":   "needs 257 users, and is decided by core in the same way for every connection",
}

const rootDir = "../../../.."

func readText(t *testing.T, path string) string {
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// limitRows returns the first cells of the sections that concern AMQP clients.
func limitRows(t *testing.T) (rows []string) {
	for section := range strings.SplitSeq(readText(t, rootDir+"/docs/limits.md"), "\n## ") {
		if title, _, _ := strings.Cut(section, "\n"); slices.Contains([]string{"Messages", "Topology", "Connections", "Sessions"}, title) {
			for _, cell := range regexp.MustCompile(`(?m)^\| (.+?) \|`).FindAllStringSubmatch(section, -1)[1:] {
				rows = append(rows, cell[1])
			}
		}
	}
	return rows
}

func TestEveryLimitOfAClientHasATest(t *testing.T) {
	rows, covered := limitRows(t), map[string]bool{}
	cover := func(beginning string) {
		matching := slices.DeleteFunc(slices.Clone(rows), func(row string) bool { return !strings.HasPrefix(row, beginning) })
		if len(matching) != 1 {
			t.Fatalf("%d rows of docs/limits.md begin with %q, want one", len(matching), beginning)
		}
		covered[matching[0]] = true
	}
	for _, cases := range limitCases {
		for _, c := range cases {
			cover(c.row)
		}
	}
	for row, test := range testedElsewhere {
		cover(row)
		dir, name, _ := strings.Cut(test, " ")
		files, _ := filepath.Glob(filepath.Join(rootDir, dir, "*_test.go"))
		if !slices.ContainsFunc(files, func(file string) bool { return strings.Contains(readText(t, file), "func "+name+"(") }) {
			t.Errorf("%s has no %s", dir, name)
		}
	}
	for row := range untested {
		cover(row)
	}
	for _, row := range rows {
		if !covered[row] {
			t.Errorf("the limit %q needs a limitCase, or an entry in testedElsewhere or untested", row)
		}
	}
}
