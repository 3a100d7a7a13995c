package linkmode

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/placement"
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
