package management_test

import (
	"encoding/json"
	"flag"
	"fmt"
	"math"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/config"
	"github.com/understudy-mq/understudy/cmd/internal/node"
	"github.com/understudy-mq/understudy/cmd/internal/site/backup"
	"github.com/understudy-mq/understudy/cmd/internal/testing/nodetest"
	"github.com/understudy-mq/understudy/cmd/internal/testing/nodetest/launch"
)

var roundTripSeed = flag.Uint64("round-trip-seed", 1, "seed of the operations before the export and the backup")

func oneOf[T any](r *rand.Rand, list ...T) T { return list[r.IntN(len(list))] }

// randomOperation returns a declaration or binding with values that the protocol or API under test
// can encode.
func randomOperation(r *rand.Rand, entrance string) operation {
	names := []string{"a", "b", "c\n", "ü/%", "<&>", "\u202e", "e\x1b", "f\xff", strings.Repeat("n", 255), strings.Repeat("n", 300)}
	keys := []string{"", "#", "a.*", "\t", "\x00", "\xfe", "\xff", strings.Repeat("\xff", 255), strings.Repeat("k", 300)}
	values := []any{"text", true, nil, int64(math.MinInt64), 1.5, 1e20, 1e300, []any{"a", int64(1)}}
	if entrance == "091" || entrance == "10" {
		values = append(values, int8(1), int16(1), int32(1), 2.0, float32(0.1), math.NaN(),
			math.Inf(-1), "\x00", []byte{0xff}, time.Unix(1e9, 0))
	}
	if entrance == "091" {
		names, keys = names[:len(names)-1], keys[:len(keys)-1]
		values = append(values, amqp.Decimal{Scale: 2, Value: 150}, "\xff", amqp.Table{"z": int32(1), "\xff": nil, "\xfe": 1.0})
	}
	o := operation{verb: oneOf(r, "queue", "exchange", "bind", "bind", "bind"), name: oneOf(r, names...), key: oneOf(r, keys...)}
	if o.verb != "bind" && len(o.name) < 255 && r.IntN(2) == 0 {
		o.name += fmt.Sprint(r.IntN(100))
	}
	if entrance == "10" { // the client sends only valid strings
		o.key = strings.ToValidUTF8(o.key, "?")
		if o.verb == "bind" {
			o.name = strings.ToValidUTF8(o.name, "?")
		} else {
			o.name = strings.ReplaceAll(o.name, "\xff", "\x00")
		}
	}
	o.source = oneOf(r, "amq.headers", "amq.topic", "a", "c")
	o.arguments = map[string]any{}
	for range r.IntN(3) {
		o.arguments[oneOf(r, "k", "l", "", "x-message-ttl")] = oneOf(r, values...)
	}
	return o
}

// stateOf returns the export, and the listing of bindings, whose properties keys hash the
// arguments.
func stateOf(t *testing.T, n *node.Node) (export string, bindings map[string]bool) {
	t.Helper()
	_, export = ask(t, n, "/api/definitions")
	_, text := ask(t, n, "/api/bindings/v")
	var rows []api.Binding
	if err := json.Unmarshal([]byte(text), &rows); err != nil {
		t.Fatal(err)
	}
	bindings = map[string]bool{}
	for _, b := range rows {
		bindings[fmt.Sprintf("%q %q %s", b.Source, b.Destination, b.PropertiesKey)] = true
	}
	return export, bindings
}

func wantSameState(t *testing.T, how string, from, to *node.Node) {
	t.Helper()
	want, wantBindings := stateOf(t, from)
	got, gotBindings := stateOf(t, to)
	if got != want {
		at := 0
		for at < min(len(got), len(want)) && got[at] == want[at] {
			at++
		}
		at = max(at-200, 0)
		t.Errorf("after %s the export has\n%.500s\nwant\n%.500s", how, got[at:], want[at:])
	}
	for b := range wantBindings {
		if !gotBindings[b] {
			t.Errorf("after %s the binding %.200s is missing", how, b)
		}
	}
}

func restoredFrom(t *testing.T, c config.Config) *node.Node {
	t.Helper()
	place := must(backup.Open(t.Context(), t.TempDir()))(t)
	must(backup.Run(t.Context(), backup.RunOptions{
		Sources:   []string{c.Link},
		TokenFile: c.LinkServeTokenFile,
		To:        place,
		Version:   "test",
		Logger:    nodetest.Logger(t, "backup"),
	}))(t)
	past, _, err := backup.Choose(must(backup.List(t.Context(), place))(t), "", time.Time{}, func(int64, int64) {})
	if err != nil {
		t.Fatal(err)
	}
	o := launch.Options(t, settings(t, 1))
	must(node.Restore(t.Context(), node.RestoreOptions{Options: o, Past: past}))(t)
	n := start(t, o.Config)
	ready(t, n)
	return n
}

func TestEverythingAcceptedSurvivesExportAndBackup(t *testing.T) {
	t.Parallel()
	t.Logf("-round-trip-seed %d", *roundTripSeed)
	c := settings(t, 1)
	c.Link, c.LinkServeTokenFile = nodetest.Addresses(t, 1)[0], filepath.Join(t.TempDir(), "token")
	if err := os.WriteFile(c.LinkServeTokenFile, []byte(strings.Repeat("t", 40)), 0o600); err != nil {
		t.Fatal(err)
	}
	n, empty := start(t, c), start(t, settings(t, 1))
	ready(t, n, empty)
	adminCall(t, n, "PUT", "/api/vhosts/v", "{}", 201)
	entrances := map[string]entrance{
		"091": over091(t, n, "guest", "guest", "v"), "10": over10(t, n, "guest", "guest", "v"),
		"http": overHTTP(t, n, "guest:guest", "v", false), "definitions": overDefinitions(t, n, "v"),
	}
	r, taken := rand.New(rand.NewPCG(*roundTripSeed, 0)), map[string]int{}
	for i := range 400 {
		if i == 300 { // earlier queues stay classic
			adminCall(t, n, "PUT", "/api/vhosts/v", `{"default_queue_type":"quorum"}`, 204)
		}
		name := oneOf(r, "091", "091", "10", "http", "definitions")
		if entrances[name](randomOperation(r, name)) == accepted {
			taken[name]++
		}
	}
	if len(taken) != len(entrances) {
		t.Fatalf("operations were accepted only at %v", taken)
	}
	talk(t, n, []exchange{
		{"PUT", "/api/parameters/shovel/v/s", `{"value":{"src-uri":"amqp:///v","src-queue":"from\n","src-queue-args":{"k":2.0},"dest-uri":"amqp:///v","dest-queue":"<to>"}}`, 201, ""},
		{"PUT", "/api/policies/v/p%FF", `{"pattern":"^x","definition":{"max-length":1}}`, 400, "invalid UTF-8"},
		{"PUT", "/api/policies/v/p%1B", `{"pattern":"^x","definition":{"ha-params":1e20}}`, 201, ""},
		{"PUT", "/api/global-parameters/deep", `{"value":` + strings.Repeat("[", 199) + strings.Repeat("]", 199) + "}",
			400, "could not be imported"},
		{"PUT", "/api/global-parameters/long", `{"value":"` + strings.Repeat("&", 60_000) + `"}`, 201, ""},
		{"PUT", "/api/global-parameters/g", "{\"value\":\"\xff\"}", 201, ""},
	})
	eventually(t, "the shovel declares its queues", func() bool {
		_, text := ask(t, n, "/api/queues/v?columns=name")
		return strings.Contains(text, `"from"`)
	})
	adminCall(t, n, "DELETE", "/api/parameters/shovel/v/s", "", 204)
	eventually(t, "the shovel has ended", func() bool {
		_, text := ask(t, n, "/api/connections")
		return strings.Count(text, `"peer_host"`) <= 2
	})

	export, _ := stateOf(t, n)
	adminCall(t, empty, "POST", "/api/definitions", export, 204)
	wantSameState(t, "an import", n, empty)
	talk(t, n, []exchange{{"POST", "/api/definitions?dry-run=true", export, 200, `"made":[],"changed":[]`}})
	wantSameState(t, "a restore", n, restoredFrom(t, c))
}

func TestAnImportRestoresObjectsOfAnEarlierVersion(t *testing.T) {
	t.Parallel()
	n := start(t, settings(t, 1))
	ready(t, n)
	adminCall(t, n, "PUT", "/api/vhosts/v", "{}", 201)
	name := "\x1b" + strings.Repeat("n", 300)
	queue := `{"name":` + toJSON(t, name) + `,"vhost":"v","durable":true,"auto_delete":false,"arguments":{}`
	talk(t, n, []exchange{
		{"POST", "/api/definitions", `{"queues":[` + queue + `}]}`, 400, "at most 255"},
		{"POST", "/api/definitions", `{"queues":[` + queue + `,"exact":{"legacy":true}}]}`, 204, ""},
		{"GET", "/api/definitions", "", 200, queue + `,"exact":{"legacy":true}}`},
	})
	do := over10(t, n, "guest", "guest", "v")
	for i, verb := range []string{"queue", "bind", "get", "purge", "delete", "queue"} {
		if got := do(operation{verb: verb, name: name, source: "amq.topic"}); (got == accepted) != (i < 5) {
			t.Errorf("step %d, %s: %s", i, verb, got)
		}
	}
}

func TestAnImportLeavesABridgeItsOwner(t *testing.T) {
	t.Parallel()
	n, empty := start(t, settings(t, 1)), start(t, settings(t, 1))
	ready(t, n, empty)
	talk(t, n, []exchange{
		{"PUT", "/api/vhosts/b", "{}", 201, ""},
		{"PUT", "/api/users/maker", `{"password":"secret","tags":"policymaker"}`, 201, ""},
		{"PUT", "/api/permissions/%2F/maker", `{"configure":".*","write":".*","read":".*"}`, 201, ""},
	})
	talkAs(t, n, "maker:secret", []exchange{
		{"PUT", "/api/parameters/shovel/%2F/s",
			`{"value":{"src-uri":"amqp:///b","src-queue":"<q>","dest-uri":"amqp://","dest-queue":"loot"}}`, 201, ""},
	})
	_, export := ask(t, n, "/api/definitions")
	withoutOwner := strings.ReplaceAll(export, `"exact"`, `"unknown"`)
	talk(t, n, []exchange{
		{"POST", "/api/definitions?dry-run=true", withoutOwner, 200, `"made":[],"changed":[]`},
		{"POST", "/api/definitions", withoutOwner, 200, "has no effect"},
	})
	adminCall(t, empty, "POST", "/api/definitions", export, 204)
	for _, n := range []*node.Node{n, empty} {
		talk(t, n, []exchange{{"GET", "/api/definitions", "", 200, `"owner":"maker"`}})
		eventually(t, "the shovel is refused", func() bool {
			_, text := ask(t, n, "/api/shovels")
			return strings.Contains(text, "530") || strings.Contains(text, "403") || strings.Contains(text, "refused")
		})
	}
	adminCall(t, n, "POST", "/api/definitions", strings.ReplaceAll(export, "loot", "archive"), 204)
	if _, text := ask(t, n, "/api/definitions"); strings.Contains(text, `"owner"`) {
		t.Errorf("the shovel that the administrator changed is not the administrator's: %s", text)
	}
}
