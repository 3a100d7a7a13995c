package endpoint

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"net"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/internal/replay"
	"github.com/understudy-mq/understudy/session"
)

func TestTheReaderMakesOnePacingCallBeforeAReadAndOneAfter(t *testing.T) {
	file, err := parser.ParseFile(token.NewFileSet(), "read.go", nil, 0)
	if err != nil {
		t.Fatal(err)
	}
	var got []string
	var function string
	ast.Inspect(file, func(n ast.Node) bool {
		switch n := n.(type) {
		case *ast.FuncDecl:
			function = n.Name.Name
		case *ast.SelectorExpr:
			if name := types.ExprString(n); strings.Contains(name, "pacer") || name == "in.receive" {
				got = append(got, function+": "+n.Sel.Name)
				return false
			}
		}
		return true
	})
	if want := []string{"read: BeforeRead", "read: receive", "read: AfterRead"}; !slices.Equal(got, want) {
		t.Errorf("read.go uses the pacer and the socket as %q, want %q", got, want)
	}
}

func TestAConnectionThatIsNotPlainTCPHasNoLowWaterMark(t *testing.T) {
	var s socket
	s.open(struct{ net.Conn }{&net.TCPConn{}})
	if s.markable() {
		t.Error("a wrapped connection is markable")
	}
}

func TestAnyOtherCommandFlushesLingeringPublishes(t *testing.T) {
	replay.Test(t, func(t *testing.T) {
		var status Status
		s := &noting{}
		c := status.Commands(s)
		for range 2 { // a busy client with a window of 1,000
			time.Sleep(20 * time.Millisecond)
			for range 1000 {
				c.Publish(1, false, false, nil)
			}
			_ = c.Flush()
			status.pacer.Observe([]session.Event{{Kind: core.EffectConfirmed, Count: 1000}})
		}
		s.log = nil
		c.Publish(1, false, false, nil)
		_ = c.Flush()
		s.want(t, "a publish", "publish", "later")
		c.Do(&entry.TxCommit{})
		_ = c.Flush()
		s.want(t, "a commit", "*entry.TxCommit", "flush")
		if status.pacer.BeforeRead() != 0 {
			t.Error("the publish still lingers")
		}
	})
}
