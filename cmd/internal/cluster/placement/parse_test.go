package placement

import (
	"fmt"
	"slices"
	"strings"
	"testing"
)

const exampleRules = `{"default": {"replicas": 3},
	"eu": {"vhosts": "^eu-", "groups": 4, "zones": ["a","b","c"], "leaders": ["a"], "sync": "disk"},
	"cache": {"vhosts": "cache$", "sync": "memory", "replicas": 5},
	"scratch": {"vhosts": "^(?!eu-).*tmp", "replicas": 1}}`

func TestAVhostTakesTheFirstRuleByNameThatMatches(t *testing.T) {
	rules, err := Parse([]byte(exampleRules))
	if err != nil {
		t.Fatal(err)
	}
	for vhost, want := range map[string]string{
		"/": "default durable 3 0", "eu-shop": "eu durable 3 4", "eu-cache": "cache memory 5 1", "a-tmp": "scratch single 1 1",
	} {
		r := rules.For(vhost)
		if got := fmt.Sprintf("%s %s %d %d", r.Name, r.Class(), r.Replicas, r.Groups); got != want {
			t.Errorf("vhost %s: %s, want %s", vhost, got, want)
		}
	}
	for _, r := range []Rule{Rules(nil).For("x"), Rules(nil).Named("x"), rules.Named("gone"), rules.Named("")} {
		if r.Name != DefaultRule || r.Replicas != 3 || r.Class() != Durable {
			t.Errorf("got %+v, want the default rule", r)
		}
	}
}

func manyRules(n, groups int) string {
	var rules []string
	for i := range n {
		rules = append(rules, fmt.Sprintf(`"r%d": {"vhosts": "x", "groups": %d}`, i, groups))
	}
	return "{" + strings.Join(rules, ",") + "}"
}

var malformed = map[string]string{
	``:                               "placement: line 1, column 1",
	`{"default": {"replicas": 3}`:    "placement: line 1, column 28",
	`{} {}`:                          "placement: line 1, column 4",
	`null`:                           "placement: must be an object",
	`[]`:                             "placement: must be an object",
	`"{}"`:                           "placement: must be an object",
	`{"default": null}`:              "placement.default: must be an object",
	`{"replicas": 3}`:                "placement.replicas: must be an object",
	`{"default": {}, "default": {}}`: `placement: "default" appears twice`,
	`{"": {}}`:                       `placement: "" is not a valid rule name`,
	`{"a b": {}}`:                    `placement: "a b" is not a valid rule name`,
	`{"default": {"replica": 3}}`:    `placement.default: unknown key "replica"`,
	`{"default": {"Replicas": 3}}`:   `placement.default: unknown key "Replicas"`,
	`{"default": {"replicas": 3, "replic\u0061s": 5}}`: `placement.default: "replicas" appears twice`,
	`{"default": {"replicas": 2}}`:                     "placement.default.replicas: must be 1, 3 or 5, not 2",
	`{"default": {"replicas": 0}}`:                     "placement.default.replicas: must be 1, 3 or 5",
	`{"default": {"replicas": "3"}}`:                   "placement.default.replicas: must be 1, 3 or 5",
	`{"default": {"replicas": 3.5}}`:                   "placement.default.replicas: must be 1, 3 or 5",
	`{"default": {"replicas": null}}`:                  "placement.default.replicas: must be 1, 3 or 5",
	`{"default": {"groups": 0}}`:                       "placement.default.groups: must be an integer from 1 to 4096",
	`{"default": {"groups": 99999999999999999999}}`:    "placement.default.groups: must be an integer",
	`{"default": {"sync": "none"}}`:                    `placement.default.sync: must be "disk", "confirmed" or "memory", not "none"`,
	`{"default": {"sync": true}}`:                      "placement.default.sync: must be",
	`{"default": {"sync": "memory", "replicas": 1}}`:   `placement.default.sync: "memory" needs 3 or 5 replicas`,
	`{"default": {"vhosts": "x"}}`:                     "placement.default.vhosts: the default rule takes every vhost",
	`{"eu": {}}`:                                       "placement.eu.vhosts: missing",
	`{"eu": {"vhosts": ""}}`:                           "placement.eu.vhosts: must be a pattern",
	`{"eu": {"vhosts": ["a"]}}`:                        "placement.eu.vhosts: must be a pattern",
	`{"eu": {"vhosts": "("}}`:                          "placement.eu.vhosts: ",
	`{"default": {"zones": "a"}}`:                      "placement.default.zones: must be a list",
	`{"default": {"zones": []}}`:                       "placement.default.zones: must be a list",
	`{"default": {"zones": ["a", 1]}}`:                 "placement.default.zones[1]: must be a string, not 1",
	`{"default": {"zones": ["a", null]}}`:              "placement.default.zones[1]: must be a string, not null",
	`{"default": {"zones": ["a", "a"]}}`:               `placement.default.zones[1]: "a" appears twice`,
	`{"default": {"leaders": ["a,b"]}}`:                `placement.default.leaders[0]: "a,b" is not a valid zone name`,
	`{"default": {"leaders": ["b"], "zones": ["a"]}}`:  `placement.default.leaders[0]: "b" is not among the rule's zones`,

	`{"eu": {"vhosts": "` + strings.Repeat("a", patternBytesMax+1) + `"}}`: "placement.eu.vhosts: the pattern is longer",
	`{"` + strings.Repeat("a", nameBytesMax+1) + `": {}}`:                  `placement: "aaa`,

	manyRules(rulesMax+1, 1): "placement: more than 64 rules",
	manyRules(3, 2000):       "placement.r2.groups: the rules have more than 4096 groups",
}

func TestMalformedRulesAreRefusedWithTheirPlace(t *testing.T) {
	for text, want := range malformed {
		if rules, err := Parse([]byte(text)); err == nil || !strings.HasPrefix(err.Error(), want) || rules != nil {
			t.Errorf("%.80s: got %v, want %s", text, err, want)
		}
	}
}

func FuzzParse(f *testing.F) {
	f.Add(exampleRules)
	for text := range malformed {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		rules, err := Parse([]byte(text))
		if err != nil {
			if !strings.HasPrefix(err.Error(), Parameter) {
				t.Fatalf("an error without a place: %v", err)
			}
			return
		}
		c := Cluster{Rules: rules, Nodes: []Node{{ID: 1, Zone: "a", Weight: 1}, {ID: 2, Zone: "b", Weight: 1}, {ID: 3, Weight: 1}}}
		for i, r := range rules {
			if !slices.Contains([]int{1, 3, 5}, r.Replicas) || (i > 0 && rules[i-1].Name >= r.Name) || rules.For(r.Name).Name == "" {
				t.Fatalf("accepted %+v", rules)
			}
			voters := FirstVoters(c, r)
			if len(voters) != min(r.Replicas, 3) {
				t.Fatalf("%+v gets the voters %v", r, voters)
			}
			c.Groups = append(c.Groups, Group{ID: uint64(i + 1), Rule: r.Name, Voters: voters, Leader: voters[0]})
		}
		if moves := Preview(c); len(moves) == PreviewMax {
			t.Fatalf("the moves do not end; unmet: %v", Unmet(c))
		}
	})
}
