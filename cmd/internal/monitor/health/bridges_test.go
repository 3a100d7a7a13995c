package health

import (
	"slices"
	"strings"
	"testing"

	"github.com/understudy-mq/understudy/cmd/internal/bridge"
	"github.com/understudy-mq/understudy/internal/limits"
)

func TestABridgeWithoutAPlaceIsAProblemThatNamesTheLimit(t *testing.T) {
	f := healthy()
	f.Bridges = []bridge.Status{{Name: "s", State: bridge.Waiting, Reason: limits.Bridges.Reason()}}
	found := failingBridges(f)
	if len(found) != 1 || !strings.HasSuffix(found[0].What, "waits to start") || !strings.Contains(found[0].Why, "1,000 bridges") {
		t.Errorf("the problems are %+v", found)
	}
}

func TestProblemsOfBridgesBeyondTheLimitAreCounted(t *testing.T) {
	f := healthy()
	f.Bridges = slices.Repeat([]bridge.Status{{State: bridge.Stopped}}, bridgeProblemsMax+7)
	found := failingBridges(f)
	if last := found[len(found)-1]; len(found) != bridgeProblemsMax+1 || !strings.HasSuffix(last.What, "(7)") {
		t.Errorf("%d problems, the last is %+v", len(found), last)
	}
}
