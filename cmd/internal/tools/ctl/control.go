package ctl

import (
	"context"
	"errors"
	"net/http"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/text/units"
)

var controlCommands = needing(needsProcess, []command{
	{usage: "stop_app", banner: "Stopping rabbit application on node {node} ...", timeout: startupTimeout, run: stopApp},
	{usage: "start_app", banner: "Starting node {node} ...", timeout: startupTimeout, run: startApp},
	limitSetter("set_vm_memory_high_watermark FRACTION|absolute [SIZE]", memoryLimit,
		"Setting memory threshold on {node} to {0} ...", "Setting memory threshold on {node} to {1} bytes ..."),
	limitSetter("set_disk_free_limit SIZE|mem_relative [FRACTION]", diskLimit,
		"Setting disk free limit on {node} to {0} bytes ...", "Setting disk free limit on {node} to {1} times the total RAM ..."),
})

// limitSetter returns a command that changes an alarm's limit. The line that it prints first
// depends on whether it has one argument or two, and is left out if they are invalid.
func limitSetter(usage string, parse func(*call) (api.AlarmLimits, error), banners ...string) command {
	return command{
		usage: usage,
		announce: func(c *call) string {
			_, err := parse(c)
			return when(err == nil, banners[len(c.args)-1])
		},
		run: func(c *call) error {
			limits, err := parse(c)
			if err != nil {
				return err
			}
			return c.put(path("node", "alarm-limits"), limits)
		},
	}
}

// isStopped reports whether stop_app has stopped the node.
func (c *call) isStopped() bool { return c.send(http.MethodGet, api.StopPath, nil) == nil }

func stopApp(c *call) error {
	var refused error
	done, _ := poll(c.ctx, func() (bool, error) {
		if c.isStopped() {
			return true, nil
		}
		// A node that is still starting answers 503, and one that is stopping may not answer.
		err := c.send(http.MethodPost, api.StopPath, nil)
		if errors.As(err, new(refusal)) && !hasStatus(err, http.StatusServiceUnavailable) {
			refused = err
		}
		return refused != nil, nil
	})
	if !done {
		return c.timedOut("the node has not stopped: see its log")
	}
	return refused
}

func startApp(c *call) error {
	if c.isStopped() {
		if err := c.send(http.MethodPost, api.StartPath, nil); err != nil {
			return err
		}
	}
	// The socket is missing while the node opens its data, and permanently if the start fails.
	grace, cancel := context.WithTimeout(context.Background(), defaultTimeout)
	defer cancel()
	return c.awaitReady(grace, c.identify)
}

func memoryLimit(c *call) (api.AlarmLimits, error) {
	amount, err := c.amount("absolute", parseShare, parseSize)
	if err == nil && amount.ShareOfMemory != nil && *amount.ShareOfMemory > 1 {
		err = fail(exitData, "The threshold should be a fraction between 0.0 and 1.0")
	}
	return api.AlarmLimits{MemoryHigh: amount}, err
}

func diskLimit(c *call) (api.AlarmLimits, error) {
	amount, err := c.amount("mem_relative", parseSize, parseShare)
	return api.AlarmLimits{DiskFreeMin: amount}, err
}

// amount parses an alarm's limit from the arguments. A single argument is parsed by the function
// plain, and an argument after the keyword by the function marked.
func (c *call) amount(keyword string, plain, marked func(string) (*api.Amount, error)) (*api.Amount, error) {
	switch {
	case (c.args[0] == keyword) != (len(c.args) == 2):
		return nil, c.misuse("give one value, or " + keyword + " and a value")
	case len(c.args) == 2:
		return marked(c.args[1])
	}
	return plain(c.args[0])
}

func parseSize(text string) (*api.Amount, error) {
	n, ok := units.Size(text)
	if !ok {
		return nil, fail(exitData, "'%s' is not a size such as 1000000 or 2GB, below 8,192 TiB", text)
	}
	return &api.Amount{Bytes: new(uint64(n))}, nil
}

func parseShare(text string) (*api.Amount, error) {
	x, ok := units.Number(text)
	if !ok || x < 0 {
		return nil, fail(exitData, "'%s' is not a fraction such as 0.6", text)
	}
	return &api.Amount{ShareOfMemory: &x}, nil
}
