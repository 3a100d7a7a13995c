package node

import (
	"fmt"
	"strings"
	"testing"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/host/datadir"
	"github.com/understudy-mq/understudy/cmd/internal/site/standby"
	"github.com/understudy-mq/understudy/cmd/internal/testing/nodetest"
	"github.com/understudy-mq/understudy/internal/testing/golden"
)

// This pins the formats of a data directory's files, apart from the log and the store. The identity
// file has the format number of the whole directory.
func TestTheFilesOfADataDirectoryKeepTheirFormats(t *testing.T) {
	var now strings.Builder
	fmt.Fprintf(&now, "format %d, log in %s, store in %s, images in %s\n",
		datadir.Format, datadir.LogDir, datadir.StoreDir, datadir.ImagesDir)
	fmt.Fprintf(&now, "%s: definitions as they were given to --load-definitions\n", pendingFile)
	for _, x := range []struct {
		file string
		v    any
	}{{datadir.IdentityFile, new(datadir.Identity)}, {seedFile, new(standby.Seed)}, {promotionFile, new(api.Promotion)}} {
		now.WriteString(x.file + " " + golden.Fields(x.v))
	}
	golden.Check(t, "testdata/files.golden", now.String())
}

// Nodes of different releases call each other, so the format of their requests must not change.
// Package groups checks the bodies of the methods fetch and query.
func TestRequestsBetweenNodesKeepTheirBytes(t *testing.T) {
	nodetest.Simulate(t, func(t *testing.T) {
		var now strings.Builder
		optional := strings.NewReplacer(`"damaged":true,"stalled":true,`, "", `"principal":"text","peer":"text"`, `"principal":"text"`,
			`"connections","name":"text"`, `"connections"`)
		for _, request := range serving(t, settings(t, 1)).groups.Peers().Examples(func(q any) { golden.Fields(q) }) {
			// An older node ignores these optional fields, so the request is pinned both without and with them.
			if older := optional.Replace(string(request)); len(older) < len(request) {
				fmt.Fprintf(&now, "%+q\n", older)
			}
			fmt.Fprintf(&now, "%+q\n", request)
		}
		golden.Check(t, "testdata/requests.golden", now.String())
	})
}
