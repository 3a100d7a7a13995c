package main

import (
	"bufio"
	"bytes"
	"encoding/json"
	"fmt"
	"os"
	"slices"
	"strings"
	"syscall"
	"testing"
)

func TestAHealthyNodeLogsOnlyItsStartElectionsAndStop(t *testing.T) {
	s := serveNode(t, "--log-format", "json")
	s.signal(syscall.SIGTERM)
	if code := s.exit(); code != 0 {
		t.Errorf("exit %d", code)
	}
	var got []string
	for lines := bufio.NewScanner(bytes.NewReader(s.log.Bytes())); lines.Scan(); {
		var line struct{ Msg, Data, Version string }
		if err := json.Unmarshal(lines.Bytes(), &line); err != nil {
			t.Fatalf("%s: %v", lines.Text(), err)
		}
		if line.Msg == "starting" && (line.Data != s.data || line.Version == "") {
			t.Errorf("%s: want version and data folder", lines.Text())
		}
		got = append(got, line.Msg)
	}
	// two elections
	if want := []string{
		"starting", "leader changed", "leader changed", "Server startup complete; the node is ready", "stopping", "stopped",
	}; !slices.Equal(got, want) {
		t.Errorf("it logged %q, want %q", got, want)
	}
}

func TestServeSetsGODEBUGAndKeepsItsProcessID(t *testing.T) {
	s := serveNode(t)
	environ, err := os.ReadFile(fmt.Sprintf("/proc/%d/environ", s.cmd.Process.Pid))
	if err != nil {
		t.Fatal(err)
	}
	if !slices.Contains(strings.Split(string(environ), "\x00"), "GODEBUG=schedtrace=2147483647") {
		t.Errorf("the node's environment is\n%s", strings.ReplaceAll(string(environ), "\x00", "\n"))
	}
}
