package node

import (
	"fmt"
	"strings"
	"testing"

	"github.com/understudy-mq/understudy/cmd/golden"
	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/host/datadir"
	"github.com/understudy-mq/understudy/cmd/internal/site/standby"
)

// The files of a data folder beside the log and the store. The first one's format is the folder's.
func TestTheFilesOfADataFolderLookAsTheirFormatsSay(t *testing.T) {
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
