package datadir

import (
	"cmp"
	"slices"
	"strconv"
	"strings"

	"github.com/understudy-mq/understudy/internal/discard"
	"github.com/understudy-mq/understudy/replication/durable"
)

// earlierDamaged is followed by a number in the name that discard.Keep gives DamagedDir.
const earlierDamaged = DamagedDir + ".kept-"

// DamagedDirs returns the subdirectories with damaged data that was set aside, the newest first.
func (d *Dir) DamagedDirs() ([]string, error) {
	names, err := d.fs.List(d.path)
	number := func(name string) int {
		n, _ := strconv.Atoi(strings.TrimPrefix(name, earlierDamaged)) // it is 0 for a temporary name
		return n
	}
	var dirs []string
	if slices.Contains(names, DamagedDir) {
		dirs = append(dirs, DamagedDir)
	}
	names = slices.DeleteFunc(names, func(name string) bool { return !strings.HasPrefix(name, earlierDamaged) || number(name) == 0 })
	slices.SortFunc(names, func(a, b string) int { return cmp.Compare(number(b), number(a)) })
	return append(dirs, names...), err
}

// KeepDamaged durably frees the name DamagedDir for newer data. DamagedDirs still returns the earlier data.
func (d *Dir) KeepDamaged() error {
	if _, err := discard.Keep(d.fs, d.Path(DamagedDir)); err != nil {
		return err
	}
	return durable.SyncDir(d.fs, d.path)
}
