package bundle

import (
	"archive/tar"
	"cmp"
	"compress/gzip"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"regexp"
	"sync"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/tools/adminclient"
)

// nodesAtOnce is the number of reports that are fetched concurrently.
const nodesAtOnce = 8

// fileName matches the names that are safe to unpack.
var fileName = regexp.MustCompile(`^\w[\w.-]*$`)

// Options configure Write.
type Options struct {
	Ports          []*adminclient.Client
	ProfileSeconds int
	// Progress is called with the number of nodes that are done, and of all nodes.
	Progress func(done, total int)
}

// archive is a bundle that is being written.
type archive struct {
	mu       sync.Mutex
	tar      *tar.Writer
	contents Contents
	done     int
	err      error // the first failure to write
}

// Write collects a bundle, and writes it to out as a gzipped tar archive. It fails if it gets no
// node's report.
func Write(ctx context.Context, out io.Writer, o Options) (Contents, error) {
	all, missing, err := discover(ctx, o.Ports)
	if err != nil {
		return Contents{}, err
	}
	nodes := map[string][]route{}
	for i, s := range all {
		for id, routes := range s.nodes {
			nodes[fmt.Sprintf("site-%d/node-%d", i+1, id)] = routes
		}
	}
	compressed := gzip.NewWriter(out)
	a := &archive{tar: tar.NewWriter(compressed)}
	a.contents = Contents{Created: time.Now().UTC().Truncate(time.Second), Missing: append([]Missing{}, missing...)}
	o.Progress(0, len(nodes))
	var workers sync.WaitGroup
	slots := make(chan struct{}, nodesAtOnce)
	for dir, routes := range nodes {
		slots <- struct{}{}
		workers.Go(func() {
			defer func() { <-slots }()
			report, err := fetch(ctx, routes, o.ProfileSeconds)
			o.Progress(a.addNode(dir, report, err), len(nodes))
		})
	}
	workers.Wait()
	if ctx.Err() != nil {
		return Contents{}, errors.New("interrupted")
	}
	if len(a.contents.Nodes) == 0 {
		return Contents{}, fmt.Errorf("no node has sent its report:\n%s", a.contents.missingText())
	}
	a.contents.sort()
	list, err := json.MarshalIndent(a.contents, "", "  ")
	a.addFile("contents.json", list)
	a.addFile("contents.txt", []byte(a.contents.Text()))
	return a.contents, errors.Join(err, a.err, a.tar.Close(), compressed.Close())
}

// fetch returns a node's report by the first route that works.
func fetch(ctx context.Context, routes []route, profileSeconds int) (report api.SupportReport, err error) {
	for _, r := range routes {
		if err = r.get(ctx, fmt.Sprint("?profile_seconds=", profileSeconds), &report); err == nil {
			break
		}
	}
	return report, err
}

// addNode adds a node's report, or the reason why it is missing. It returns the number of nodes
// that are done.
func (a *archive) addNode(dir string, report api.SupportReport, err error) int {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.done++
	c := &a.contents
	if err != nil {
		c.Missing = append(c.Missing, Missing{dir, reasonOf(err)})
		return a.done
	}
	node := Node{Directory: dir, Role: cmp.Or(report.Role, "unknown"), Version: report.Version}
	for _, f := range report.Files {
		switch path := dir + "/" + f.Name; {
		case !fileName.MatchString(f.Name):
			c.Missing = append(c.Missing, Missing{path, "the node has sent an invalid file name"})
		case f.Missing != "":
			c.Missing = append(c.Missing, Missing{path, f.Missing})
		default:
			a.addFile(path, f.Data)
			node.Files = append(node.Files, File{f.Name, f.Description, len(f.Data)})
		}
	}
	c.Nodes = append(c.Nodes, node)
	return a.done
}

func (a *archive) addFile(path string, data []byte) {
	created := a.contents.Created
	if a.err == nil {
		a.err = a.tar.WriteHeader(&tar.Header{Name: Name(created) + "/" + path, Mode: 0o600, Size: int64(len(data)), ModTime: created})
	}
	if a.err == nil {
		_, a.err = a.tar.Write(data)
	}
}

// Name returns the name of a bundle that is collected at a time.
func Name(at time.Time) string { return "understudy-support-" + at.UTC().Format("20060102-150405") }
