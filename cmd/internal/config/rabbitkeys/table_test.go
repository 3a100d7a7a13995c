package rabbitkeys

import (
	"fmt"
	"os"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/understudy-mq/understudy/cmd/internal/testing/manual"
	"github.com/understudy-mq/understudy/cmd/internal/text/rabbitfile"
)

// schemaKeys returns the keys in the schemas of RabbitMQ and its plugins, with 1 for each $name.
func schemaKeys(t *testing.T) []string {
	text := readTestData(t, "keys-4.2.5.txt") + readTestData(t, "keys-3.13-and-4.3.txt") + readTestData(t, "keys-4.4.txt")
	return strings.Fields(regexp.MustCompile(`\$\w+`).ReplaceAllString(text, "1"))
}

func readTestData(t *testing.T, name string) string {
	text, err := os.ReadFile("testdata/" + name)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

func TestEveryKeyOfRabbitMQHasARowAndLeavesATrace(t *testing.T) {
	node := Node{Data: "data"}
	empty, _ := Translate(nil, node)
	implied := "definitions.import_backend" // it changes nothing by itself
	for _, key := range schemaKeys(t) {
		if !Known(key) {
			t.Errorf("%s has no row", key)
		}
		got, err := Translate(rabbitfile.Skim(key+" = 7"), node)
		if err == nil && reflect.DeepEqual(got, empty) && !matches(implied, entry{Key: key}) {
			t.Errorf("%s is neither applied nor reported", key)
		}
	}
}

func TestNoReportHasASecret(t *testing.T) {
	const backends = "auth_backends.1 = ldap\nauth_backends.2 = oauth2\nauth_backends.3 = http\n"
	for _, key := range schemaKeys(t) {
		if matches("*{pass,password,secret,secret_key,acl_token} *.key.*", entry{Key: key}) {
			got, err := Translate(rabbitfile.Skim(backends+key+` = "hunter2"`), Node{})
			if text := fmt.Sprint(got.Findings, got.Ignored, got.Warnings, err); strings.Contains(text, "hunter2") {
				t.Errorf("%s: %s", key, text)
			}
		}
	}
}

// A node reports the other keys itself, each with its remedy.
func TestTheManualHasEveryKeyThatIsApplied(t *testing.T) {
	var rows [][]string
	for _, r := range table {
		if r.outcome == applied {
			rows = append(rows, []string{"`" + strings.ReplaceAll(r.keys, " ", "`, `") + "`", r.text})
		}
	}
	manual.Check(t, manual.Reference, "equivalents", manual.Table([]string{"RabbitMQ", "In Understudy"}, rows))
}

func TestNoKeyOfALaterRabbitMQPassesUnreported(t *testing.T) {
	const future = "only_from"
	sections := map[string]bool{"RABBITMQ_": true, "erlang.": true, "erlang.kernel.": true}
	keys := schemaKeys(t)
	for _, key := range keys {
		for i, c := range key {
			if c == '.' || c == '_' {
				sections[key[:i+1]] = true
			}
		}
	}
	for section := range sections {
		chosenByUser := slices.ContainsFunc(keys, func(key string) bool { return strings.HasPrefix(key, section+"1") })
		partOfTerm := matches("*.{linger,key,color_esc_seqs,randomized_startup_delay_range}.", entry{Key: section})
		if rowOf(entry{Key: section + future, Value: "7"}).outcome == ignored && !chosenByUser && !partOfTerm {
			t.Errorf("%s%s counts as harmless", section, future)
		}
	}
}
