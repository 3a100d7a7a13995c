package main

import (
	"maps"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// selected returns the tests that Go would run in a tier, each as "DIR TEST".
func selected(t *testing.T, text string, existing inventory, tier string) (tests []string) {
	t.Helper()
	r, err := parseRest(text, existing)
	if err != nil {
		t.Fatal(err)
	}
	selections, err := r.selections(tier, slices.Collect(maps.Keys(existing)))
	if err != nil {
		t.Fatal(err)
	}
	for _, args := range selections {
		flag, pattern, _ := strings.Cut(args[0], "=")
		filter := regexp.MustCompile(pattern)
		for _, arg := range args {
			for _, test := range existing[dirOf(arg)] {
				if filter.MatchString(test) != (flag == "-skip") {
					tests = append(tests, dirOf(arg)+" "+test)
				}
			}
		}
	}
	slices.Sort(tests)
	return tests
}

var sample = inventory{
	"a":   {"TestA", "TestAB", "TestTwin"},
	"b":   {"TestB"},
	"b/c": {"TestC", "TestTwin"},
	"b/d": {"TestA"},
	"bb":  {"TestE"},
}

func TestATestIsInTheShortTierUnlessItIsListed(t *testing.T) {
	const text = "# comment\n\na TestA # reason\nb/...\n!b/c\nb/c TestC\n"
	for tier, want := range map[string][]string{
		tierShort: {"a TestAB", "a TestTwin", "b/c TestTwin", "bb TestE"},
		tierRest:  {"a TestA", "b TestB", "b/c TestC", "b/d TestA"},
	} {
		if got := selected(t, text, sample, tier); !slices.Equal(got, want) {
			t.Errorf("%s: %q, want %q", tier, got, want)
		}
	}
}

func TestAStaleOrAmbiguousLineIsRefused(t *testing.T) {
	for _, text := range []string{
		"gone", "gone/...", "a/gone_test.go", "a TestGone", "a TestB", "!a", "b/...\nb/c",
		"b TestB\nb TestB", "b TestB\nb", "b TestB more", "a TestTwin",
	} {
		if _, err := parseRest(text, sample); err == nil {
			t.Errorf("%q is accepted", text)
		}
	}
}

// essential matches the tests that must stay in the short tier: those of the code that keeps data safe, the replay of the
// releases' logs, two clients against real processes, and a site's failover.
var essential = []string{
	`^(replication|link|amqp/sidecar|amqp/v091)[ /]`,
	`/(scrub|failover/driver|sidecartest) `,
	`^core TestLogsOfEveryReleaseReplayExactly$`,
	`^interop/clients/amqp091go TestBehaviours$`,
	`^interop/clients/amqp091go TestSessionOutlivesThePrimaryUnderTheApplicationsOwnLoop$`,
	`^interop/clients/goamqp TestDurableMessagesOutliveKill9AndServeBothVersions$`,
}

// limitsTest is in an essential package because it needs that package's clients. It checks the manual's table of limits.
const limitsTest = "cmd/internal/testing/sidecartest TestAClientSeesEachLimitAsTheManualSays"

func TestTheTiersDivideTheModulesTests(t *testing.T) {
	t.Chdir("../../../..")
	existing, err := readInventory()
	if err != nil {
		t.Fatal(err)
	}
	short := selected(t, restText, existing, tierShort)
	others := selected(t, restText, existing, tierRest)
	both := slices.Sorted(slices.Values(slices.Concat(short, others)))
	if all := selected(t, restText, existing, tierAll); !slices.Equal(both, all) {
		t.Errorf("the tiers have %d and %d tests, but the module has %d", len(short), len(others), len(all))
	}
	others = slices.DeleteFunc(others, func(test string) bool { return test == limitsTest })
	for _, pattern := range essential {
		matches := regexp.MustCompile(pattern).MatchString
		if !slices.ContainsFunc(short, matches) || slices.ContainsFunc(others, matches) {
			t.Errorf("the short tier must have the tests that match %s", pattern)
		}
	}
	for dir := range existing {
		ofProduct := !strings.HasPrefix(dir, "interop/") && !strings.Contains(dir, "internal/testing/") &&
			!strings.HasSuffix(dir, "/bridgetest") && !strings.HasSuffix(dir, "/migrationtest")
		covers := func(test string) bool { return strings.HasPrefix(test, dir+" ") && test != dir+" TestMain" }
		if ofProduct && !slices.ContainsFunc(short, covers) {
			t.Errorf("the short tier has no test of %s", dir)
		}
	}
}
