package node

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/testing/nodetest"
	"github.com/understudy-mq/understudy/internal/task"
)

func TestATaskThatKeepsFailingIsAProblemWithItsNameAndError(t *testing.T) {
	nodetest.Simulate(t, func(t *testing.T) {
		n := serving(t, settings(t, 1))
		n.Tasks().Start(task.Task{
			Name:     "planted task",
			Interval: time.Second,
			Step:     func(context.Context) error { return errors.New("planted error") },
		})
		time.Sleep(70 * time.Second)
		_, text := nodetest.Ask(t, n, "/api/problems")
		if strings.Count(text, `"id":"`+api.ProblemTaskFailing) != 1 || !strings.Contains(text, "planted task") ||
			!strings.Contains(text, "planted error") {
			t.Error(text)
		}
	})
}
