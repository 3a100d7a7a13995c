package tidy

import (
	"go/ast"
	"go/parser"
	"go/token"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
)

// pastPlatform lists the files and directories of a node that use the operating system's network
// directly, each with its reason. The simulation cannot run that code.
var pastPlatform = map[string]string{
	"internal/platform/system.go":        "it is the operating system's network",
	"cmd/internal/bridge/guard.go":       "the defaults of the command line; a node calls Guard.UseNetwork",
	"cmd/internal/bridge/uri_command.go": "only the command line uses it",
	"cmd/internal/access/identity":       "identity providers and LDAP servers are not simulated",
	"cmd/internal/monitor/tracing":       "trace collectors are not simulated",
}

// systemNetwork matches the names, by import path, that reach the operating system's network.
var systemNetwork = map[string]*regexp.Regexp{
	"net":                            regexp.MustCompile(`^(Dial.*|Listen([A-Z].*)?|Lookup.*|Resolve.*|DefaultResolver|File.*)$`),
	"crypto/tls":                     regexp.MustCompile(`^(Dial.*|Listen)$`),
	"net/http":                       regexp.MustCompile(`^(Default(Client|Transport)|Get|Head|Post|PostForm|ListenAndServe.*)$`),
	"syscall":                        regexp.MustCompile(`^Socket$`),
	"golang.org/x/sys/unix":          regexp.MustCompile(`^Socket$`),
	"github.com/rabbitmq/amqp091-go": regexp.MustCompile(`^(Dial|DialTLS.*|DefaultDial)$`),
	"github.com/Azure/go-amqp":       regexp.MustCompile(`^Dial$`),
}

// networkField is the field without which a type of net/http uses the system's network.
var networkField = map[string]string{"Client": "Transport", "Transport": "DialContext"}

// usesOfSystemNetwork returns the places where a file reaches the operating system's network.
func usesOfSystemNetwork(f *ast.File) (uses []ast.Node) {
	imported := map[string]string{}
	for _, imp := range f.Imports {
		path, _ := strconv.Unquote(imp.Path.Value)
		name := strings.TrimSuffix(strings.TrimPrefix(path[strings.LastIndex(path, "/")+1:], "go-"), "-go")
		if imp.Name != nil {
			name = imp.Name.Name
		}
		imported[name] = path
	}
	missesField := func(kind ast.Expr, fields []ast.Expr) bool {
		pkg, name := selected(kind)
		return imported[pkg] == "net/http" && networkField[name] != "" && !slices.ContainsFunc(fields, func(e ast.Expr) bool {
			pair, ok := e.(*ast.KeyValueExpr)
			return ok && pair.Key.(*ast.Ident).Name == networkField[name]
		})
	}
	ast.Inspect(f, func(n ast.Node) bool {
		found := false
		switch n := n.(type) {
		case *ast.SelectorExpr:
			pkg, name := selected(n)
			found = systemNetwork[imported[pkg]] != nil && systemNetwork[imported[pkg]].MatchString(name)
		case *ast.CompositeLit:
			found = missesField(n.Type, n.Elts)
		case *ast.CallExpr:
			callee, ok := n.Fun.(*ast.Ident)
			found = ok && callee.Name == "new" && missesField(n.Args[0], nil)
		}
		if found {
			uses = append(uses, n)
		}
		return true
	})
	return uses
}

// dependencies returns the directories of the given packages and of all of ours that they import.
func dependencies(files []file, roots ...string) map[string]bool {
	reached := map[string]bool{}
	for len(roots) > 0 {
		dir := roots[0]
		roots = roots[1:]
		if reached[dir] {
			continue
		}
		reached[dir] = true
		for _, f := range files {
			if f.dir != dir || f.test {
				continue
			}
			for _, imp := range f.ast.Imports {
				path, _ := strconv.Unquote(imp.Path.Value)
				if ours, ok := strings.CutPrefix(path, modulePath+"/"); ok {
					roots = append(roots, ours)
				}
			}
		}
	}
	return reached
}

func TestANodeUsesOnlyTheNetworkThatItIsGiven(t *testing.T) {
	files := allSources(t)
	simulated := dependencies(files, "cmd/internal/node", "cmd/internal/site/backup")
	if !simulated["replication/transport"] {
		t.Fatal("the dependencies of a node were not found")
	}
	for _, f := range files {
		if f.test || !simulated[f.dir] || listed(pastPlatform, f.path) {
			continue
		}
		for _, use := range usesOfSystemNetwork(f.ast) {
			t.Errorf("%s uses the operating system's network: take a platform.Host, or say in pastPlatform why not", where(use))
		}
	}
}

func TestUsesOfTheSystemNetworkAreFound(t *testing.T) {
	for expression, want := range map[string]int{
		`net.Listen("tcp", a)`:            1,
		`new(net.Dialer)`:                 1,
		`secure.Dialer{}`:                 1,
		`http.DefaultTransport`:           1,
		`new(http.Client)`:                1,
		`&http.Client{Timeout: 1}`:        1,
		`&http.Transport{Proxy: nil}`:     1,
		`amqp091.Dial(a)`:                 1,
		`&http.Transport{DialContext: d}`: 0,
		`net.Listener(l)`:                 0,
		`host.Listen("tcp", a)`:           0,
	} {
		const head = `package p; import ("net"; "net/http"; secure "crypto/tls"; "github.com/rabbitmq/amqp091-go"); var _ = `
		f, err := parser.ParseFile(token.NewFileSet(), "", head+expression, 0)
		if err != nil {
			t.Fatal(err)
		}
		if got := len(usesOfSystemNetwork(f)); got != want {
			t.Errorf("%s: %d uses, want %d", expression, got, want)
		}
	}
}
