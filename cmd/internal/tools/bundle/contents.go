package bundle

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/tools/console"
)

// Contents lists the files of a bundle, and the parts that could not be collected.
type Contents struct {
	Created time.Time `json:"created"`
	Nodes   []Node    `json:"nodes"`
	Missing []Missing `json:"missing"`
}

// Node is a node whose report is in the bundle.
type Node struct {
	Directory string `json:"directory"`
	Role      string `json:"role"` // of its cluster
	Version   string `json:"version"`
	Files     []File `json:"files"`
}

// File is a file in a node's directory.
type File struct {
	Name        string `json:"name"`
	Description string `json:"description"`
	Bytes       int    `json:"bytes"`
}

// Missing is a site, a node or a file that is not in the bundle.
type Missing struct {
	Part   string `json:"part"`
	Reason string `json:"reason"`
}

func (c *Contents) sort() {
	slices.SortFunc(c.Nodes, func(a, b Node) int { return cmp.Compare(a.Directory, b.Directory) })
	slices.SortFunc(c.Missing, func(a, b Missing) int { return cmp.Compare(a.Part, b.Part) })
}

// Text returns the contents for people to read.
func (c *Contents) Text() string {
	var nodes, files strings.Builder
	described := map[string]bool{}
	for _, n := range c.Nodes {
		fmt.Fprintf(&nodes, "  %-18s %s, version %s, %s\n",
			n.Directory, console.Cell(n.Role), console.Cell(n.Version), console.Counted(len(n.Files), "file"))
		for _, f := range n.Files {
			if !described[f.Name] {
				described[f.Name] = true
				fmt.Fprintf(&files, "  %-18s %s\n", f.Name, console.Cell(f.Description))
			}
		}
	}
	return fmt.Sprintf("Nodes:\n%s\nFiles of each node:\n%s\nMissing:\n%s\n", &nodes, &files, cmp.Or(c.missingText(), "  nothing\n")) +
		"The bundle has no message bodies, passwords, tokens or keys; *** marks removed text.\n" +
		"It does have addresses, paths, and names such as those of vhosts, queues and users.\n"
}

// missingText returns a line for each missing part.
func (c *Contents) missingText() string {
	var text strings.Builder
	for _, m := range c.Missing {
		fmt.Fprintf(&text, "  %s: %s\n", console.Cell(m.Part), console.Cell(m.Reason))
	}
	return text.String()
}
