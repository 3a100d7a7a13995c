//go:build interop

package tools

import (
	"context"
	"encoding/json"
	"fmt"
	"net/url"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/understudy-mq/understudy/interop/internal/harness"
	"github.com/understudy-mq/understudy/interop/internal/programs"
)

// templates are Zabbix's RabbitMQ templates that use the HTTP API.
var templates = []string{"RabbitMQ cluster by HTTP", "RabbitMQ node by HTTP"}

// Codes that describe an item in Zabbix's database.
const (
	itemHTTP   = "19" // the item requests a URL itself
	stepPath   = "12" // a step that takes the value at a JSONPath
	errorFails = "0"  // a missing value is an error for the item
)

// row is a row of Zabbix's database.
type row map[string]string

// rowsOf returns the rows of the given tables in an SQL dump.
func rowsOf(dump string, tables ...string) map[string][]row {
	out := map[string][]row{}
	for rest := dump; ; {
		_, after, more := strings.Cut(rest, "\nINSERT INTO ")
		if !more {
			return out
		}
		table, after, _ := strings.Cut(after, " (")
		columns, after, _ := strings.Cut(after, ") values (")
		if rest = after; !slices.Contains(tables, table) {
			continue
		}
		r := row{}
		for _, column := range strings.Split(columns, ",") {
			var value string
			value, after = sqlValue(after)
			r[column] = value
		}
		out[table], rest = append(out[table], r), after
	}
}

// sqlValue returns the first value of an SQL tuple, and the text after its comma or closing
// bracket.
func sqlValue(s string) (value, rest string) {
	if s[0] != '\'' {
		at := strings.IndexAny(s, ",)")
		return "", s[at+1:]
	}
	for at := 1; ; at++ {
		if s[at] != '\'' {
			continue
		}
		if s[at+1] == '\'' {
			at++
			continue
		}
		return strings.ReplaceAll(s[1:at], "''", "'"), s[at+2:]
	}
}

// item is a value that Zabbix reads, with its URL and JSONPath.
type item struct {
	name, url, path string
	optional        bool // Zabbix uses 0 if the value is missing
}

// itemsOf returns the items of the templates in Debian's package of the Zabbix server.
func itemsOf(t *testing.T) (list []item) {
	t.Helper()
	dir := programs.Install(t, "zabbix-templates", func(dir string) error {
		if err := programs.Run(dir, "apt-get", "download", "zabbix-server-pgsql"); err != nil {
			return err
		}
		return programs.Run(dir, "sh", "-c", "dpkg-deb -x zabbix-server-pgsql_*.deb .")
	})
	dump, err := exec.Command("gzip", "-dc", filepath.Join(dir, "usr/share/zabbix-server-pgsql/data.sql.gz")).Output()
	must(t, err)
	rows := rowsOf(string(dump), "hosts", "items", "item_preproc")
	hosts := map[string]bool{}
	items := map[string]row{}
	steps := map[string]row{}
	for _, r := range rows["hosts"] {
		hosts[r["hostid"]] = slices.Contains(templates, r["host"])
	}
	for _, r := range rows["items"] {
		items[r["itemid"]] = r
	}
	for _, r := range rows["item_preproc"] {
		if r["type"] == stepPath {
			steps[r["itemid"]] = r
		}
	}
	for _, r := range rows["items"] {
		if !hosts[r["hostid"]] {
			continue
		}
		from := r
		if r["type"] != itemHTTP {
			from = items[r["master_itemid"]]
		}
		if from["url"] != "" {
			step := steps[r["itemid"]]
			list = append(list, item{r["name"], from["url"], step["params"], step["error_handler"] != errorFails})
		}
	}
	return list
}

// Parts of a JSONPath, as far as the templates have them: fields, and a row of a list by its
// fields.
var (
	pathStep  = regexp.MustCompile(`^\[\?\((.*?)\)\]|^\.([a-z_]+)`)
	pathEqual = regexp.MustCompile(`@\.([a-z]+) ?== ?"([^"]*)"`)
)

// at returns the value at a JSONPath.
func at(v any, path string) (any, error) {
	for rest := strings.TrimSuffix(strings.TrimPrefix(path, "$"), ".first()"); rest != ""; {
		m := pathStep.FindStringSubmatch(rest)
		if m == nil {
			return nil, fmt.Errorf("%s: %q is not understood", path, rest)
		}
		rest = rest[len(m[0]):]
		if m[1] == "" {
			object, _ := v.(map[string]any)
			value, there := object[m[2]]
			if !there {
				return nil, fmt.Errorf("%s: there is no %s", path, m[2])
			}
			v = value
			continue
		}
		list, _ := v.([]any)
		i := slices.IndexFunc(list, func(x any) bool {
			object, _ := x.(map[string]any)
			return !slices.ContainsFunc(pathEqual.FindAllStringSubmatch(m[1], -1), func(e []string) bool { return object[e[1]] != e[2] })
		})
		if i < 0 {
			return nil, fmt.Errorf("%s: there is none", path)
		}
		v = list[i]
	}
	return v, nil
}

func TestZabbixTemplatesFindTheirItems(t *testing.T) {
	items := itemsOf(t)
	rabbit, amqp := harness.StartRabbitMQ(t)
	node := harness.Start(t, harness.Options{}).Node(1)
	for _, b := range []struct{ name, admin, amqp string }{{"understudy", "http://" + node.Admin, node.URL()}, {"RabbitMQ", rabbit, amqp}} {
		busy(t, b.amqp)
		overview, _ := get(t, b.admin, "/api/overview").(map[string]any)
		called, host, _ := strings.Cut(overview["node"].(string), "@")
		address, err := url.Parse(b.admin)
		must(t, err)
		fill := strings.NewReplacer("{$RABBITMQ.API.SCHEME}://{HOST.CONN}:{$RABBITMQ.API.PORT}", "",
			"{$RABBITMQ.API.SCHEME}://{$RABBITMQ.API.CLUSTER_HOST}:{$RABBITMQ.API.PORT}", "",
			"{$RABBITMQ.CLUSTER.NAME}", called, "{HOST.NAME}", host, "{$RABBITMQ.API.PORT}", address.Port(),
			"{#QUEUE}", "t/q", "{#VHOST}", "/", "{#EXCHANGE}", "t.x", "{#TYPE}", "topic", "{#SINGLETON}", "")
		found, missing := 0, 0
		for _, x := range items {
			look := func() error {
				status, answer, err := call(b.admin, "GET", fill.Replace(x.url), "")
				if err != nil || status != 200 || x.path == "" {
					if status != 200 {
						err = fmt.Errorf("%d %s", status, answer)
					}
					return err
				}
				var v any
				if err := json.Unmarshal([]byte(answer), &v); err != nil {
					return err
				}
				_, err = at(v, fill.Replace(x.path))
				return err
			}
			err := look()
			if err != nil && !x.optional { // RabbitMQ's listings are late
				err = harness.Await(harness.Timeout, func(context.Context) error { return look() })
			}
			switch {
			case err == nil:
				found++
			case x.optional:
				missing++
			default:
				t.Errorf("%s: %s: GET %s: %v", b.name, x.name, fill.Replace(x.url), err)
			}
		}
		t.Logf("%s: %d items have a value, %d take 0", b.name, found, missing)
		if len(items) < 50 {
			t.Errorf("the templates have %d items only", len(items))
		}
	}
}
