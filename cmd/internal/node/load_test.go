package node

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/understudy-mq/understudy/cmd/internal/admin/definitions"
	"github.com/understudy-mq/understudy/cmd/internal/testing/nodetest"
)

// definitionsFile writes a file of definitions.
func definitionsFile(t *testing.T, text string) string {
	t.Helper()
	name := filepath.Join(t.TempDir(), "definitions.json")
	if err := os.WriteFile(name, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return name
}

func TestAFirstStartLoadsDefinitionsBeforeItServes(t *testing.T) {
	t.Parallel()
	c := settings(t, 1)
	// This is the hash of the password test12, from RabbitMQ's documentation.
	c.LoadDefinitions = definitionsFile(t, strings.Replace(nodetest.Definitions, `"users":[`,
		`"users":[{"name":"boss","password_hash":"kI3GCqW5JLMJa4iX1lo7X4D6XbYqlLgxIs30+P6tENUV2POR","hashing_algorithm":"rabbit_password_hashing_sha256","tags":["administrator"]},`, 1))
	n := start(t, c)
	ready(t, n)
	talkAs(t, n, "boss:test12", []exchange{
		{"GET", "/api/queues/v1/q1", "", 200, `"name":"q1"`},
		{"GET", "/api/users/guest", "", 404, ""}, // only the file's users exist
		{"DELETE", "/api/queues/v1/q1", "", 403, "access"},
	})
	if status, _ := ask(t, n, "/api/overview"); status != 401 {
		t.Errorf("guest is answered %d, want 401", status)
	}
	stop(t, n)
	if err := os.Remove(c.LoadDefinitions); err != nil {
		t.Fatal(err)
	}
	n = start(t, c) // a later start does without the file
	ready(t, n)
}

func TestALaterStartLoadsDefinitionsThatHaveChanged(t *testing.T) {
	simulate(t, func(t *testing.T) {
		const one, two = `{"queues":[{"name":"one","vhost":"/"}]}`, `{"queues":[{"name":"one","vhost":"/"},{"name":"two","vhost":"/"}]}`
		c := settings(t, 1)
		c.LoadDefinitions = definitionsFile(t, one)
		for _, step := range []struct {
			text        string
			again, want int // the expected HTTP statuses for the deleted queue "one" and for the queue "two"
		}{{one, 404, 404}, {two, 200, 200}, {`{"queues":[{"name":"three"}`, 404, 200}, {two, 404, 200}} {
			n := start(t, c)
			ready(t, n)
			talk(t, n, []exchange{{"DELETE", "/api/queues/%2F/one", "", 204, ""}})
			stop(t, n)
			if err := os.WriteFile(c.LoadDefinitions, []byte(step.text), 0o600); err != nil {
				t.Fatal(err)
			}
			n = start(t, c)
			ready(t, n)
			talk(t, n, []exchange{{"GET", "/api/queues/%2F/one", "", step.again, ""}, {"GET", "/api/queues/%2F/two", "", step.want, ""}})
			if step.again == 404 {
				talk(t, n, []exchange{{"PUT", "/api/queues/%2F/one", "", 201, ""}})
			}
			stop(t, n)
		}
	})
}

func TestDefinitionsAddedToAnExistingNodeAreLoadedAtItsNextStart(t *testing.T) {
	t.Parallel()
	c := settings(t, 1)
	n := start(t, c)
	ready(t, n)
	stop(t, n)
	c.LoadDefinitions = definitionsFile(t, `{"queues":[{"name":"added","vhost":"/"}]}`)
	n = start(t, c)
	ready(t, n)
	talk(t, n, []exchange{{"GET", "/api/queues/%2F/added", "", 200, ""}})
}

func TestEachFileInADirectoryOfDefinitionsIsLoaded(t *testing.T) {
	c := settings(t, 1)
	c.LoadDefinitions = t.TempDir()
	for name, text := range map[string]string{
		"1.json": `{"vhosts":[{"name":"v"}]}`, "2.json": `{"queues":[{"name":"q","vhost":"v"}]}`, ".hidden": "no JSON",
	} {
		if err := os.WriteFile(filepath.Join(c.LoadDefinitions, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	n := start(t, c)
	ready(t, n)
	talk(t, n, []exchange{{"GET", "/api/queues/v/q", "", 200, ""}})
}

func TestAFirstStartSkipsRefusedDefinitionsOnRequest(t *testing.T) {
	c := settings(t, 1)
	c.SkipRefused, c.LoadDefinitions = true,
		definitionsFile(t, `{"parameters":[{"component":"teleport","name":"s","vhost":"/","value":{}}],"queues":[{"name":"q","vhost":"/"}]}`)
	n := start(t, c)
	ready(t, n)
	talk(t, n, []exchange{{"GET", "/api/queues/%2F/q", "", 200, ""}})
}

func TestAnInterruptedStartLoadsTheRestOfItsDefinitions(t *testing.T) {
	t.Parallel()
	c := settings(t, 1)
	n := start(t, c)
	ready(t, n)
	stop(t, n)
	if err := os.WriteFile(filepath.Join(c.Data, pendingFile), []byte(nodetest.Definitions), 0o600); err != nil {
		t.Fatal(err)
	}
	n = start(t, c)
	ready(t, n)
	talk(t, n, []exchange{
		{"GET", "/api/queues/v1/q1", "", 200, `"name":"q1"`}, // guest stays: the file has no administrator
	})
	if _, err := os.Stat(filepath.Join(c.Data, pendingFile)); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("what was left to do is still there: %v", err)
	}
}

func TestABadFileStopsAFirstStartWithEveryFault(t *testing.T) {
	c := settings(t, 1)
	c.LoadDefinitions = definitionsFile(t, `{"queues":[{"name":"q","vhost":"none"},{"name":"r","vhost":"/","arguments":{"x-max-length":-1}}],"vhosts":[{"name":""}]}`)
	_, err := Start(context.Background(), options(t, c))
	var faults definitions.Faults
	if !errors.As(err, &faults) || len(faults) != 3 {
		t.Errorf("%v, want three faults", err)
	}
	c.LoadDefinitions = ""
	ready(t, start(t, c)) // the failed start has not claimed the data directory
}
