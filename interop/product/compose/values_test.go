//go:build interop

package compose

import (
	"fmt"
	"maps"
	"os"
	"reflect"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"
)

// twoSites returns the values of the site west, merged with more.
func twoSites(more object) object {
	all := object{"image": "registry.example/understudy:0.0.0", "secret": "all", "siteName": "west", "sites": []object{
		{"name": "east", "domain": "east.example.com", "nodes": 1}, {"name": "west", "domain": "west.example.com"},
	}}
	all["expose"] = object{"sourceRanges": []string{"10.0.0.0/8"}}
	maps.Copy(all, more)
	return all
}

// manifests returns the chart's objects by KIND/NAME.
func manifests(t *testing.T, values object) map[string]object {
	t.Helper()
	text, err := render(t, values)
	must(t, err)
	all := map[string]object{}
	for document := range strings.SplitSeq(text, "\n---\n") {
		var x object
		must(t, yaml.Unmarshal([]byte(document), &x))
		if x != nil {
			all[x["kind"].(string)+"/"+field(x, "metadata name").(string)] = x
		}
	}
	return all
}

// field returns the value at a path of keys, or nil.
func field(x any, path string) any {
	for key := range strings.FieldsSeq(path) {
		fields, _ := x.(object)
		x = fields[key]
	}
	return x
}

func TestMisspelledAndContradictoryValuesAreRefused(t *testing.T) {
	for want, values := range map[string]object{
		"clientsecret":            needed(object{"tls": object{"clientsecret": "clients"}}),
		"replicas":                needed(object{"replicas": 5}),
		"secret: ":                needed(twoSites(object{"secret": ""})),
		"expose.sourceRanges: ":   twoSites(object{"expose": nil}),
		"siteName: must be east":  twoSites(object{"siteName": "north"}),
		"nodes: must be 1":        twoSites(object{"siteName": "east"}),
		"give a a domain":         twoSites(object{"sites": []object{{"name": "a"}, {"name": "west"}}}),
		"different names":         twoSites(object{"sites": []object{{"name": "a", "domain": "x"}, {"name": "west", "domain": "x"}}}),
		"replication.otherSite: ": twoSites(object{"replication": object{"standby": true}}),
		"use settings.backup-to":  twoSites(object{"backup": object{"to": "/b", "tokenSecret": "t"}, "tls": object{"nodeSecret": "n"}}),
	} {
		if _, err := render(t, values); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%v: got %v, want %q", values, err, want)
		}
	}
}

func TestEveryPodOfASiteHasAServiceAndANameInTheSitesDomain(t *testing.T) {
	expose := object{"annotations": object{"private": "yes"}, "type": "ClusterIP"}
	values := twoSites(object{"moreNodes": 1, "proxies": object{"count": 1}, "expose": expose})
	all := manifests(t, values)
	for name, host := range map[string]string{"mq-site": "", "mq-1": "mq-1.", "mq-4": "mq-4.", "mq-proxy-51": "mq-proxy-51."} {
		host += "west.example.com"
		want := object{"private": "yes", "external-dns.kubernetes.io/hostname": host, "external-dns.alpha.kubernetes.io/hostname": host}
		if got := field(all["Service/"+name], "metadata annotations"); !reflect.DeepEqual(got, want) {
			t.Errorf("%s has the annotations %v", name, got)
		}
	}
	text, err := render(t, values)
	if err != nil || !strings.Contains(text, "--sites=east=mq-1.east.example.com:7500,west=mq-1.mq-nodes.apps.svc.cluster.local:7500,") {
		t.Errorf("%v\n%s", err, text)
	}
}

func TestSeparateHostsAreRequiredUnlessAnOlderInstallationMayLackThem(t *testing.T) {
	const required = "spec template spec affinity podAntiAffinity requiredDuringSchedulingIgnoredDuringExecution"
	for _, c := range []struct {
		values object
		want   bool
	}{
		{twoSites(nil), true}, {twoSites(object{"separateHosts": false}), false},
		{needed(nil), false}, {needed(object{"separateHosts": true}), true},
	} {
		c.values["proxies"] = object{"count": 1}
		all := manifests(t, c.values)
		if got := field(all["StatefulSet/mq"], required) != nil; got != c.want || field(all["StatefulSet/mq-proxy"], required) != nil {
			t.Errorf("%v: separate hosts are required: %v", c.values, got)
		}
	}
}

func TestPodSettingsReachEveryPod(t *testing.T) {
	values := needed(everything)
	want := map[string]struct {
		path  string
		value any
	}{
		"podAnnotations":     {"metadata annotations", object{"a": "b"}},
		"nodeSelector":       {"spec nodeSelector", object{"pool": "mq"}},
		"nodeAffinity":       {"spec affinity nodeAffinity", object{"preferredDuringSchedulingIgnoredDuringExecution": []any{}}},
		"tolerations":        {"spec tolerations", []any{object{"operator": "Exists"}}},
		"priorityClassName":  {"spec priorityClassName", "high"},
		"serviceAccountName": {"spec serviceAccountName", "mq"},
		"podSecurityContext": {"spec securityContext", object{"runAsNonRoot": true}},
	}
	for name, w := range want {
		values[name] = w.value
	}
	values["podLabels"] = object{"team": "a", "app.kubernetes.io/instance": "another"}
	all := manifests(t, values)
	for _, workload := range []string{"StatefulSet/mq", "StatefulSet/mq-proxy", "Deployment/mq-backup"} {
		pod := field(all[workload], "spec template")
		for name, w := range want {
			if got := field(pod, w.path); !reflect.DeepEqual(got, w.value) {
				t.Errorf("%s has %v as %s", workload, got, name)
			}
		}
		if labels := field(pod, "metadata labels"); field(labels, "team") != "a" || field(labels, "app.kubernetes.io/instance") != "mq" {
			t.Errorf("%s has the labels %v", workload, labels)
		}
	}
}

func TestThePrometheusOperatorGetsTheNodesAndTheShippedAlerts(t *testing.T) {
	all := manifests(t, needed(object{"monitoring": object{"serviceMonitor": true, "rules": true}}))
	text, err := os.ReadFile("../../../deploy/monitoring/alerts.yaml")
	must(t, err)
	var alerts object
	must(t, yaml.Unmarshal(text, &alerts))
	if got := all["PrometheusRule/mq"]["spec"]; !reflect.DeepEqual(got, alerts) {
		t.Errorf("the rules are %v", got)
	}
	selected := field(all["ServiceMonitor/mq"], "spec selector matchLabels")
	if selected == nil || !reflect.DeepEqual(selected, field(all["Service/mq-nodes"], "metadata labels")) {
		t.Errorf("the ServiceMonitor selects %v", selected)
	}
}

func TestThePrometheusOperatorGetsTheSiteAndLogsInForTheVhosts(t *testing.T) {
	monitoring := object{"serviceMonitor": true, "loginSecret": "watcher"}
	all := manifests(t, needed(object{"monitoring": monitoring, "siteName": "east", "tls": object{"adminSecret": "web"}}))
	endpoints, _ := field(all["ServiceMonitor/mq"], "spec endpoints").([]any)
	if len(endpoints) != 2 {
		t.Fatalf("the endpoints are %v", endpoints)
	}
	ports := fmt.Sprint(field(all["Service/mq-nodes"], "spec ports"))
	for _, e := range endpoints {
		hasSite := strings.Contains(fmt.Sprint(e), "replacement:east targetLabel:site")
		if !hasSite || !strings.Contains(ports, fmt.Sprint("name:", field(e, "port"))) {
			t.Errorf("the endpoint is %v, and the ports are %s", e, ports)
		}
	}
	for path, want := range map[string]string{
		"path": "/metrics/vhosts", "scheme": "https", "basicAuth password name": "watcher", "tlsConfig ca secret name": "web",
	} {
		if got := field(endpoints[1], path); got != want {
			t.Errorf("%s is %v, want %s", path, got, want)
		}
	}
}
