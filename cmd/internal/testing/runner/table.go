package main

import (
	"cmp"
	"errors"
	"os"
	"path"
	"slices"
	"strings"

	"github.com/understudy-mq/understudy/cmd/internal/testing/toolchain"
)

// options are settings, such as the number of runs, that are passed to the test suites that accept
// them. An empty one leaves the suite's default.
type options struct{ runs, seed, state, duration string }

// rounds returns the arguments of a long test that injects faults in repeated rounds. runs is the
// default number of rounds.
func (o options) rounds(runs string, more ...string) []string {
	return append([]string{"-long", "-runs=" + cmp.Or(o.runs, runs), "-seed=" + o.seed}, more...)
}

func suitesOf(target string, o options) ([]suite, error) {
	switch target {
	case "failover":
		return append(failoverSuites(o), singleFaults(o)...), nil
	case "interop":
		return interopSuites(o), nil
	case "long":
		return longSuites(), nil
	case "race":
		return raceSuites()
	case "fuzz":
		return fuzzSuites(o)
	case "soak":
		return []suite{soakSuite(o)}, nil
	}
	return nil, errors.New(usage)
}

// timedIdentityTests selects the tests of OAuth 2 that `make failover` runs with -long.
const timedIdentityTests = "RefreshShortTokens|AnExpiredToken|FewerScopes|BadTokens|KeysRotate|WithTheProviderDown"

// failoverSuites begins with the longest suites, so that the short ones fill the gaps at the end.
func failoverSuites(o options) []suite {
	long := []string{"-long"}
	seeded := []string{"-long", "-seed=" + o.seed}
	sessions := func(name, tests string) suite {
		return suite{name: name, group: "sessions", shared: true, tests: []goTest{
			{dir: "interop/faults/sessions", flags: "-run=" + tests, args: seeded},
		}}
	}
	return []suite{
		{name: "witness", needs: "witness pika java", shared: true, tests: []goTest{
			// Install the client libraries first: with -long, the tests cannot reach the package registries.
			{dir: "interop/faults/witness", flags: "-tags=interop -run=TestTheClientLibrariesInstall"},
			{dir: "interop/faults/witness", flags: "-tags=interop -skip=TestThreeSites", args: []string{"-long", "-runs=" + o.runs}},
		}},
		{name: "three-sites", needs: "witness", shared: true, tests: []goTest{
			{dir: "interop/faults/witness", flags: "-tags=interop -run=TestThreeSites"},
			{dir: "cmd/internal/testing/simulation", flags: "-run=TestThreeSites", args: []string{"-seeds=60"}},
		}},
		{name: "faults", needs: "all", shared: true, tests: []goTest{
			{dir: "interop/faults/failover", args: o.rounds("14")},
		}},
		{name: "standby", needs: "all", shared: true, tests: []goTest{
			{dir: "interop/faults/standby", args: o.rounds("1")},
		}},
		{name: "identity", needs: "identity", shared: true, tests: []goTest{
			{dir: "interop/product/identity", flags: "-tags=interop -parallel=1 -run=" + timedIdentityTests, args: long},
		}},
		{name: "health", needs: "all", shared: true, tests: []goTest{
			{dir: "interop/faults/health", args: []string{"-long", "-state=" + o.state}},
		}},
		{name: "growth", needs: "all", shared: true, tests: []goTest{
			{dir: "interop/faults/growth", flags: "-tags=interop -parallel=1", args: o.rounds("1")},
		}},
		{name: "bridges", shared: true, tests: []goTest{
			{dir: "interop/rabbitmq/bridges", flags: "-tags=interop -run=FaultMatrix", args: []string{"-seed=" + o.seed}},
		}},
		{name: "upgrade", needs: "all", shared: true, tests: []goTest{
			{dir: "interop/upgrade", flags: "-tags=interop", args: long},
		}},
		{name: "pairing", needs: "all", shared: true, tests: []goTest{
			{dir: "interop/faults/pairing", args: long},
		}},
		{name: "encryption", needs: "all", shared: true, tests: []goTest{
			{dir: "interop/faults/encryption", flags: "-parallel=1", args: o.rounds("6")},
			{dir: "interop/upgrade", flags: "-run=IsEncryptedUnderLoad", args: []string{"-long", "-rate=10000"}},
		}},
		{name: "devices", needs: "pika", shared: true, tests: []goTest{
			{dir: "interop/faults/devices", flags: "-tags=interop"},
		}},
		{name: "chain", shared: true, tests: []goTest{
			{dir: "interop/internal/chain", flags: "-tags=interop"},
		}},
		{name: "transactions", shared: true, tests: []goTest{
			{dir: "interop/faults/transactions", args: o.rounds("")},
		}},
		{name: "cut-sample", group: "sessions", shared: true, tests: []goTest{
			{dir: "interop/faults/sessions", flags: "-run=TestACutConversation", args: o.rounds("1000")},
		}},
		sessions("helper", "TestHelperPublishes"),
		sessions("helper-standby", "TestHelperLoses"),
		sessions("return", "TestHelperFollows"),
		sessions("nodes", "SurvivesNodeFaults"),
		{name: "witness-model", group: "witness", shared: true, tests: []goTest{
			{dir: "cmd/internal/site/failover", args: long},
		}},
		{name: "growth-model", group: "growth", shared: true, tests: []goTest{
			{dir: "replication/simtest", flags: "-run=NoTermHasTwoLeaders", args: []string{"-move-runs=" + cmp.Or(o.runs, "300")}},
			{dir: "replication/simtest", flags: "-run=VolumeFaults", args: []string{"-volume-runs=" + cmp.Or(o.runs, "300")}},
			{dir: "replication", flags: "-run=NoStateOfThreeReplicas", args: []string{"-model-terms=3"}},
			{dir: "replication", flags: "-run=NoStateOfThreeReplicas", args: []string{"-model-entries=3"}},
			{dir: "cmd/internal/cluster/placement", args: seeded},
		}},
		{name: "sidecar", needs: "sidecar", tests: []goTest{
			{dir: "interop/faults/sidecar", flags: "-tags=interop"},
		}},
		{name: "growth-faults", group: "growth", needs: "all", tests: []goTest{
			{dir: "interop/faults/failover", flags: "-tags=interop -run=TestGrowthRounds", args: o.rounds("5")},
		}},
	}
}

// singleFaults returns suites that each run a longer version of one part of the suites "faults",
// "standby" and "cut-sample".
func singleFaults(o options) []suite {
	var suites []suite
	add := func(name, group string, test goTest) {
		suites = append(suites, suite{name: name, group: group, needs: "all", shared: true, onRequest: true, tests: []goTest{test}})
	}
	nodeFault := func(name string) goTest {
		return goTest{dir: "interop/faults/failover", flags: "-run=WhateverHappensToANode", args: o.rounds("", "-only="+name)}
	}
	siteFault := func(name string) goTest {
		return goTest{dir: "interop/faults/standby", flags: "-run=TakesOver", args: o.rounds("", "-only="+name)}
	}
	for name := range strings.FieldsSeq(`kill-leader kill-follower kill-all power-leader power-all pause-leader pause-follower
		partition-full partition-one-way slow-disk hang-leader hang-follower leader-transfer`) {
		add(name, "", nodeFault(name))
	}
	for name := range strings.FieldsSeq("planned crash crash-cut sync") {
		add(name, "", siteFault(name))
	}
	add("upgrade-nodes", "upgrade", nodeFault("upgrade"))
	add("upgrade-sites", "upgrade", siteFault("upgrade"))
	add("cuts", "", goTest{dir: "interop/faults/sessions", flags: "-run=TestACutConversation", args: o.rounds("")})
	add("sync-consumers", "", goTest{dir: "interop/faults/standby", flags: "-parallel=3 -run=WithSyncACrash", args: o.rounds("")})
	return suites
}

// interopDirs are the directories below interop that `make interop` tests. Each is one suite, named
// after the directory.
const interopDirs = `clients/amqp091go clients/goamqp clients/pika clients/amqplib clients/rhea clients/java clients/javav10
	clients/aiopika clients/kombu clients/php clients/bunny clients/librabbitmq clients/lapin clients/watermill
	clients/rabbithole clients/proton clients/stomp clients/mqtt rabbitmq/operator product/page product/release product/compose
	product/kubernetes product/samba rabbitmq/migration clients/stacks ` + sharedDirs

// otherDirs are test directories that other make targets cover. `make interop` runs one only if
// CLIENT names it.
const otherDirs = `rabbitmq/cases product/cli upgrade faults/damage faults/durability faults/encryption faults/failover faults/growth
	faults/guards faults/health faults/long faults/memory faults/pairing faults/sessions faults/standby faults/transactions`

// sharedDirs are the suites of interop that mostly wait, and have no short timeouts. The others run
// one at a time: the client libraries' own tests allow as little as 200 ms, and the rest keep the host
// busy or start containers.
const sharedDirs = `differential product/manual rabbitmq/tools rabbitmq/bridges rabbitmq/fidelity product/identity differential/mosquitto
	rabbitmq/ansible rabbitmq/cuttlefish faults/tracing faults/streams faults/s3 product/ldap product/haproxy product/compatibility`

func interopSuites(o options) []suite {
	var suites []suite
	for dir := range strings.FieldsSeq(interopDirs + " " + otherDirs) {
		s := suite{name: path.Base(dir), needs: path.Base(dir), onRequest: slices.Contains(strings.Fields(otherDirs), dir)}
		s.shared = slices.Contains(strings.Fields(sharedDirs), dir)
		s.tests = []goTest{{dir: "interop/" + dir, flags: "-tags=interop -skip=FaultMatrix", timeout: "1h"}}
		switch s.name {
		case "page":
			s.needs += " java"
		case "differential", "mosquitto":
			s.tests[0].args = []string{"-runs=" + o.runs, "-seed=" + o.seed}
		case "amqp091go", "goamqp", "pika":
			proxied := goTest{dir: "interop/" + dir, flags: "-skip=Killed|TakeOver", env: []string{"INTEROP_PROXY=1"}, timeout: "1h"}
			s.tests = append(s.tests, proxied)
		}
		suites = append(suites, s)
	}
	return suites
}

func longSuites() []suite {
	long := []string{"-long"}
	return []suite{
		{name: "full-size", tests: []goTest{{dir: "interop/faults/long", args: long}}},
		{name: "overload", needs: "all", tests: []goTest{
			{dir: "interop/faults/long", flags: "-run=FullOverload", args: []string{"-overload=10m"}},
		}},
		{name: "protection", tests: []goTest{
			{dir: "cmd/internal/testing/simulation", flags: "-run=CostsNoMoreThanStated", args: []string{"-seeds=500"}},
		}},
		{name: "damage", tests: []goTest{
			{dir: "interop/faults/damage", args: long, timeout: "2h"},
			{dir: "cmd/internal/cluster/scrub", args: []string{"-rounds=4"}},
			{dir: "cmd/internal/testing/simulation", flags: "-run=WrongVolumesOnAMajority", args: []string{"-seeds=200"}},
			{dir: "cmd/internal/testing/simulation", flags: "-run=ADiskFaultThatIsUndone", args: []string{"-seeds=500"}},
			{dir: "cmd/internal/testing/simulation", flags: "-run=WritesDuringADiskFault", args: []string{"-seeds=100"}},
			{dir: "cmd/internal/testing/simulation", flags: "-run=RecoverHandlesEachFault|ABadBlockHeals", args: []string{"-seeds=60"}},
		}},
		{name: "memory", tests: []goTest{{dir: "interop/faults/memory", args: long}}},
		{name: "ldap", needs: "ldap", tests: []goTest{{dir: "interop/product/ldap", flags: "-run=NestedGroupsCostNoQueries", args: long}}},
		{name: "streams", tests: []goTest{{dir: "interop/faults/streams", flags: "-run=FilesStayNearTheLimit", args: long}}},
		{name: "searches", tests: []goTest{ // `make ci` runs these with -short
			{dir: "core"}, {dir: "cmd/internal/node"}, {dir: "cmd/internal/testing/faulttest"}, {dir: "cmd/internal/testing/simulation"},
			{dir: "cmd/internal/testing/sidecartest", flags: "-run=NeverWorseThan|Several", args: []string{"-all-cells", "-mixes=500"}},
			{dir: "cmd/internal/testing/simulation", flags: "-run=NoOrderOfStops", args: []string{"-seeds=300"}},
			{dir: "core", flags: "-run=DelaysOfTheBrokerChange", args: []string{"-late-operations=3000"}},
		}},
		{name: "full-disk", tests: []goTest{
			{dir: "cmd/internal/testing/simulation", flags: "-run=AFullDiskAllows", args: []string{"-limits=all"}, timeout: "3h"},
		}},
		{name: "measurements", needs: "bench", tests: []goTest{{dir: "interop/bench"}}},
	}
}

func soakSuite(o options) suite {
	args := []string{"-for=" + o.duration, "-seed=" + o.seed}
	test := goTest{dir: "interop/faults/soak", flags: "-tags=interop", args: args, timeout: "0"}
	return suite{name: "soak", needs: "all", tests: []goTest{test}}
}

// quickBuild returns the environment variable with which Go builds as it does for `make test`:
// without the compiler's profile and without debug information.
func quickBuild() string { return "GOFLAGS=" + os.Getenv("QUICK_GOFLAGS") }

// fuzzSuites returns a suite for each fuzz target, and the searches for unbounded work.
func fuzzSuites(o options) ([]suite, error) {
	duration := cmp.Or(o.duration, "30s")
	var suites []suite
	add := func(name, dir, flags string, args ...string) {
		test := goTest{dir: dir, flags: flags, args: args, env: []string{quickBuild()}, timeout: "0"}
		suites = append(suites, suite{name: dir + "/" + name, group: dir, tests: []goTest{test}})
	}
	found, err := toolchain.Output("git", "grep", "--untracked", "-oE", `^func Fuzz\w*`, "--", "*_test.go")
	for line := range strings.Lines(found) {
		file, name, _ := strings.Cut(strings.TrimSpace(line), ":func ")
		add(name, path.Dir(file), "-fuzz=^"+name+"$ -fuzztime="+duration+" -fuzzminimizetime=2s -run=^"+name+"$")
	}
	add("work", "core", "-run=^TestWorkIsBounded$|^TestEventsThatConcernManyObjectsStayWithinBudget$",
		"-work-seed=0", "-work-for="+duration)
	add("work", "cmd/internal/node", "-run=^TestWorkIsBoundedAtEveryEntrance$", "-work-seeds=20")
	return suites, err
}

// raceSuites returns a suite for each package outside interop that has tests.
func raceSuites() ([]suite, error) {
	const format = "{{if or .TestGoFiles .XTestGoFiles}}{{slice .ImportPath (len .Module.Path)}}{{end}}"
	dirs, err := toolchain.Output(toolchain.Go(), "list", "-f", format, "./...")
	var suites []suite
	for dir := range strings.FieldsSeq(dirs) {
		dir = strings.TrimPrefix(dir, "/")
		if top, _, _ := strings.Cut(dir, "/"); top != "interop" {
			test := goTest{dir: dir, flags: "-race", env: []string{"CGO_ENABLED=1", quickBuild()}, timeout: "3h"}
			suites = append(suites, suite{name: dir, group: top + "/...", shared: true, tests: []goTest{test}})
		}
	}
	return suites, err
}
