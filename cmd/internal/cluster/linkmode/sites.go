package linkmode

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/placement"
	"github.com/understudy-mq/understudy/core"
)

// Sites returns the names in the key api.ModeSites of a value of api.ModeParameter.
func Sites(value []byte) ([]string, error) {
	var mode struct {
		Sites []string `json:"sites"`
	}
	if json.Unmarshal(value, &mode) != nil {
		return nil, fmt.Errorf(`the key '%s' must be a list of site names, such as ["london","paris"]`, api.ModeSites)
	}
	for _, name := range mode.Sites {
		if err := placement.CheckSite(name); err != nil {
			return nil, err
		}
	}
	// With one name, confirms would silently stop waiting once that site is the primary.
	if len(slices.Compact(slices.Clone(mode.Sites))) == 1 {
		return nil, errors.New("name at least two sites: the synchronous standby, and the site that takes its place after a switchover")
	}
	return mode.Sites, nil
}

// Blocks reports whether a value of api.ModeParameter, which may be empty, means sync without a time limit.
func Blocks(value string, d Default) bool {
	var keys struct {
		Mode   string `json:"link-confirm"`
		OnLoss string `json:"link-on-loss"`
	}
	_ = json.Unmarshal([]byte(value), &keys) // any other value counts as none
	if keys.Mode == "" {
		return d.SynchronousIn != ""
	}
	return keys.Mode == core.ConfirmSync.String() && cmp.Or(keys.OnLoss, api.OnLossBlock) == api.OnLossBlock
}
