package support

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"runtime"
	"runtime/debug"
	"runtime/pprof"
	"slices"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/text/safetext"
	"github.com/understudy-mq/understudy/internal/task"
)

// part is a file of a report.
type part struct {
	name, description string
	read              reader
}

type reader func(context.Context) ([]byte, error)

// longestQueues names its columns, because a queue's arguments and consumers are text from clients.
const longestQueues = "/api/queues?page=1&page_size=100&sort=messages&sort_reverse=true" +
	"&columns=vhost,name,type,state,messages,messages_ready,messages_unacknowledged,message_bytes,consumers"

// parts lists the files of a report, the most important first.
func (s *Service) parts(scrubber safetext.Scrubber, profile time.Duration) []part {
	route := func(path string) reader {
		return func(ctx context.Context) ([]byte, error) {
			body, err := s.o.Get(ctx, path)
			if err != nil {
				return nil, err
			}
			return scrubJSON(scrubber, body)
		}
	}
	parts := []part{
		{"version.txt", "version, platform and libraries", s.version},
		{"status.json", "health, quorum and replication, as this node sees them", route("/api/status")},
		{"problems.json", "problems and their remedies", route("/api/problems")},
		{"settings.json", "settings in force, and their origins", func(context.Context) ([]byte, error) {
			return json.MarshalIndent(s.o.Settings(), "", "  ")
		}},
		{"log.txt", "recent log lines", func(context.Context) ([]byte, error) {
			if s.o.Log == nil {
				return nil, errors.New("the node runs inside another program, which has its log")
			}
			return s.o.Log.Shareable(scrubber), nil
		}},
		{"last-crash.txt", "stack traces of the last crash; empty if there was none", s.lastCrash},
		{"goroutines.txt", "current stack traces", namedProfile("goroutine", 1)},
		{"metrics.txt", "Prometheus metrics", func(ctx context.Context) ([]byte, error) { return s.o.Get(ctx, "/metrics") }},
		{"cluster.json", "members of the cluster", route("/api/cluster")},
		{"groups.json", "Raft groups", route("/api/groups")},
		{"placement.json", "moves of replicas", route("/api/cluster/placement")},
		{"replication.json", "replication between the sites", route("/api/link")},
		{"backup.json", "state of the automatic backups", route("/api/backup")},
		{"upgrade.json", "feature levels", route("/api/upgrade")},
		{"queues.json", "names and counters of the 100 longest queues", route(longestQueues)},
		{"heap.pprof", "memory use by function, without the memory's content", namedProfile("heap", 0)},
	}
	if profile > 0 {
		parts = append(parts, part{"cpu.pprof", "CPU use by function", cpuProfile(profile)})
	}
	return parts
}

func (s *Service) version(context.Context) ([]byte, error) {
	text := fmt.Appendf(nil, "understudy %s\n%s %s/%s, %d CPUs\nclock: %s\n\n",
		s.o.Version, runtime.Version(), runtime.GOOS, runtime.GOARCH, runtime.NumCPU(), time.Now().Format(time.RFC3339Nano))
	if info, ok := debug.ReadBuildInfo(); ok {
		for _, module := range info.Deps {
			text = fmt.Appendln(text, module.Path, module.Version)
		}
	}
	return text, nil
}

func (s *Service) lastCrash(context.Context) ([]byte, error) {
	file, err := os.Open(s.o.CrashFile)
	if errors.Is(err, os.ErrNotExist) {
		return nil, nil
	} else if err != nil {
		return nil, err
	}
	defer file.Close()
	trace, err := io.ReadAll(io.LimitReader(file, fileBytesMax))
	return []byte(safetext.Frames(string(trace))), err
}

// namedProfile reads a profile of the Go runtime. format must be 0 or 1, because format 2 prints
// the arguments of functions.
func namedProfile(name string, format int) reader {
	return func(context.Context) ([]byte, error) {
		var b bytes.Buffer
		err := pprof.Lookup(name).WriteTo(&b, format)
		return b.Bytes(), err
	}
}

func cpuProfile(duration time.Duration) reader {
	return func(ctx context.Context) ([]byte, error) {
		var b bytes.Buffer
		if err := pprof.StartCPUProfile(&b); err != nil {
			return nil, err
		}
		task.Sleep(ctx, duration)
		pprof.StopCPUProfile()
		return b.Bytes(), nil
	}
}

// nameFields are the JSON fields in which quotes enclose only the names of objects.
var nameFields = []string{"name", "vhost", "what", "about", "summary"}

// scrubJSON scrubs every string of a document, and indents it.
func scrubJSON(s safetext.Scrubber, document []byte) ([]byte, error) {
	var value any
	d := json.NewDecoder(bytes.NewReader(document))
	d.UseNumber()
	if err := d.Decode(&value); err != nil {
		return nil, err
	}
	return json.MarshalIndent(scrub(s, "", value), "", "  ")
}

func scrub(s safetext.Scrubber, field string, value any) any {
	switch v := value.(type) {
	case string:
		if slices.Contains(nameFields, field) {
			return s.Name(v)
		}
		return s.Sentence(v)
	case []any:
		for i := range v {
			v[i] = scrub(s, field, v[i])
		}
	case map[string]any:
		for key := range v {
			v[key] = scrub(s, key, v[key])
		}
	}
	return value
}
