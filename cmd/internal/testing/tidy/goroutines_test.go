package tidy

import (
	"go/ast"
	"go/parser"
	"go/types"
	"slices"
	"strings"
	"testing"
)

// outsideTheNode lists the packages whose goroutines need not recover from panics. They handle
// the signals and memory of a whole process, or belong to `migrate follow`, which has a process of its own.
var outsideTheNode = []string{"cmd/internal/host/process", "cmd/internal/admin/migrate"}

// isGuarded reports whether a directory's code runs in a serving node.
func isGuarded(dir string) bool {
	if area := areaOf(dir); area != "" {
		return area != "tools" && area != "testing" && !slices.Contains(outsideTheNode, dir)
	}
	return slices.Contains([]string{
		"amqp", "amqp/endpoint", "amqp/listener", "amqp/v091", "amqp/v10", "session", "session/auth", "session/gate", "link", "link/source",
		"replication", "replication/transport",
	}, dir)
}

// unguarded are the functions that may start goroutines that do not recover from panics, each with
// its reason.
var unguarded = map[string]string{
	"amqp/endpoint.signal":                "it starts Conn.write, which is guarded",
	"amqp/endpoint.awaitSecret":           "the timer only releases a turn",
	"amqp/endpoint.pause":                 "the timer queues a reader, and calls Outbox.signal",
	"amqp/endpoint.timesOut":              "likewise",
	"amqp/endpoint.call":                  "the timer calls Outbox.signal",
	"cmd/internal/access/audit.Open":      "the loop only calls flush, which guards the writing",
	"cmd/internal/bridge.connect":         "the timer only closes the socket",
	"cmd/internal/bridge.writeQueued":     "the timer only closes the socket",
	"cmd/internal/bridge.schedule":        "the timer only signals a channel",
	"cmd/internal/site/backup.openBucket": "it only closes idle sockets",
	"cmd/internal/node.Stop":              "the process is ending",
	"cmd/internal/cluster/occupancy.call": "the loop only calls the function given to newRoll, which is guarded",
	"replication.run":                     "a panic in raft or in the log's upkeep ends the process; the applier guards the machine",
	"cmd/internal/monitor/tracing.Stop":   "it only cancels a context",
	"replication.runGroup":                "likewise, for one group",
	"replication.arm":                     "the timer sets flags and wakes the group",
	"session.attached":                    "it only submits a command that is encoded already",
	"session.leave":                       "it only submits a command that is encoded already",
	"session.expel":                       "it only submits a command that is encoded already",
	"session.requestSync":                 "it only submits a command that is encoded already",
	"amqp/internal/mqtt.arm":              "the timer only compares two durations and submits a fixed command",
	"replication.env":                     "the timers only wake a group",
}

// harmless are calls that run none of our logic, and so need no recovery from panics.
var harmless = []string{"Close", "CloseDeadline", "SetDeadline", "Kill", "Wait", "Now", "close", "cancel", "stop"}

func TestEveryGoroutineAndTimerIsGuardedAgainstPanics(t *testing.T) {
	byDir := map[string][]*ast.File{}
	for _, f := range allSources(t) {
		if isGuarded(f.dir) && !f.test {
			byDir[f.dir] = append(byDir[f.dir], f.ast)
		}
	}
	for dir, files := range byDir {
		for n, in := range unguardedStarts(files) {
			if unguarded[dir+"."+in] == "" {
				t.Errorf("%s: a panic here ends the process: use package task, or panics.Recover or Try (in %s)", where(n), in)
			}
		}
	}
}

func TestUnguardedGoroutinesAreFound(t *testing.T) {
	f, err := parser.ParseFile(fset, "sample.go", `package p
		func safe() { defer panics.Recover(log, scope, nil); work() }
		func bare() { work() }
		func good() { go safe(); wg.Go(func() { safe() }); time.AfterFunc(d, func() { _ = c.Close() }) }
		func bad() { go bare(); wg.Go(func() { work() }); time.AfterFunc(d, x.bare); context.AfterFunc(ctx, f) }`, 0)
	if err != nil {
		t.Fatal(err)
	}
	found := unguardedStarts([]*ast.File{f})
	for n, in := range found {
		if in != "bad" {
			t.Errorf("%s is guarded", where(n))
		}
	}
	if len(found) != 4 {
		t.Errorf("%d of 4 were found", len(found))
	}
}

// functions are the bodies of a package's functions and methods, by name.
type functions map[string][]*ast.BlockStmt

// unguardedStarts returns the goroutines and timers that do not recover from panics, each with its
// function's name.
func unguardedStarts(files []*ast.File) map[ast.Node]string {
	all, found := functions{}, map[ast.Node]string{}
	for _, f := range files {
		for _, d := range f.Decls {
			if d, ok := d.(*ast.FuncDecl); ok && d.Body != nil {
				all[d.Name.Name] = append(all[d.Name.Name], d.Body)
			}
		}
	}
	for name, bodies := range all {
		for _, body := range bodies {
			for n := range ast.Preorder(body) {
				if f := started(n); f != nil && !all.guarded(f, 2) {
					found[n] = name
				}
			}
		}
	}
	return found
}

// started returns the function that n runs in another goroutine, or nil.
func started(n ast.Node) ast.Expr {
	switch n := n.(type) {
	case *ast.GoStmt:
		return n.Call.Fun
	case *ast.CallExpr:
		if name := lastName(n.Fun); len(n.Args) > 0 && (name == "Go" || name == "AfterFunc") {
			return n.Args[len(n.Args)-1]
		}
	}
	return nil
}

func lastName(e ast.Expr) string {
	text := types.ExprString(e)
	return text[strings.LastIndexByte(text, '.')+1:]
}

// guarded reports whether f recovers from panics, or calls only functions that do. It follows calls
// only to a limited depth.
func (all functions) guarded(f ast.Expr, depth int) bool {
	bodies := all[lastName(f)]
	if literal, ok := f.(*ast.FuncLit); ok {
		bodies = []*ast.BlockStmt{literal.Body}
	} else if strings.HasPrefix(types.ExprString(f), "panics.") || slices.Contains(harmless, lastName(f)) {
		return true
	}
	return slices.ContainsFunc(bodies, func(body *ast.BlockStmt) bool {
		safe := depth > 0
		for n := range ast.Preorder(body) {
			call, ok := n.(*ast.CallExpr)
			if !ok {
				continue
			}
			if name := types.ExprString(call.Fun); strings.HasPrefix(name, "panics.") ||
				name == "task.Restart" || lastName(call.Fun) == "contain" {
				return true
			}
			safe = safe && all.guarded(call.Fun, depth-1)
		}
		return safe
	})
}
