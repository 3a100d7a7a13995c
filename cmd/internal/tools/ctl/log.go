package ctl

import (
	"slices"
	"strings"

	"github.com/understudy-mq/understudy/cmd/internal/api"
)

var logCommands = needing(needsProcess, []command{
	{usage: "set_log_level LEVEL", run: setLogLevel, announce: func(c *call) string {
		return when(slices.Contains(logLevels, c.args[0]), `Setting log level to "{0}" ...`)
	}},
	{usage: "log_tail [-N/--number N]", run: logTail, announce: func(c *call) string {
		return "Last " + c.flag("number", tailLines) + " log lines on node {node} ..."
	}},
})

const tailLines = "50"

// logLevels are RabbitMQ's names of the log levels.
var logLevels = []string{"debug", "info", "notice", "warning", "error", "critical", "alert", "emergency", "none"}

func setLogLevel(c *call) error {
	if !slices.Contains(logLevels, c.args[0]) {
		return fail(exitUnavailable, "'%s' is not a log level: use debug, info, warning, error or none", c.args[0])
	}
	return c.put(path("cluster", "log-level"), api.LogLevelChange{NodeChoice: api.NodeChoice{Local: true}, Level: c.args[0]})
}

func logTail(c *call) error {
	var lines []string
	if err := c.get(path("node", "log")+"?count="+c.flag("number", tailLines), &lines); err != nil {
		return err
	}
	c.report(strings.Join(lines, "\n"), lines)
	return nil
}
