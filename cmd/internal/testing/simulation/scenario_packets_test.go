package simulation

import (
	"errors"
	"strings"
	"testing"
	"time"
)

func TestHealthyNodesServeBesideOneThatGetsOnlySmallPackets(t *testing.T) {
	type fault struct{ atLeader, outward, inward bool }
	faults := map[string]fault{
		"leader": {true, true, true}, "from the leader": {true, true, false}, "to the leader": {true, false, true},
		"follower": {false, true, true},
	}
	runCases(t, faults, func(w *World, f fault) {
		s := startSiteOfGroups(w, 3, 1)
		time.Sleep(5 * time.Second)
		struck := s.awaitLeaderOf(1)
		if !f.atLeader {
			struck = struck.neighbour()
		}
		healthy := struck.neighbour()
		client := healthy.openClient("")
		client.declare("classic", "work")
		var directions [][2][]string
		if f.outward {
			directions = append(directions, [2][]string{{struck.Name}, peersOf(struck)})
		}
		if f.inward {
			directions = append(directions, [2][]string{peersOf(struck), {struck.Name}})
		}
		repair := dropLargePackets(w, directions...)
		var longest time.Duration
		for range 40 {
			began := time.Now()
			client.store("work", strings.Repeat("x", 4000))
			longest = max(longest, time.Since(began))
			time.Sleep(500 * time.Millisecond)
		}
		w.wantWithin("a confirm at a healthy node", longest, 7*time.Second)
		namer := healthy
		if !f.inward {
			namer = struck
		}
		w.Must("ask the health checks", errors.Join(
			struck.shows("/health/ready", false), healthy.shows("/health/ready", true), namer.shows("/api/problems", true, "MTU"),
		))
		repair()
		w.AwaitReady()
		struck.storeWork(1)
	})
}
