package deployment

import (
	"fmt"
	"net"
	"path"
	"path/filepath"
	"strings"

	"github.com/understudy-mq/understudy/cmd/internal/text/safetext"
)

// addresses returns those of a listener on all hosts of all sites.
func (w *writer) addresses(scheme, setting string) (list []string) {
	for _, s := range w.sites {
		for _, host := range s.hosts {
			list = append(list, scheme+w.address(host, setting))
		}
	}
	return list
}

// addClients adds the files of the sidecars, the command line and Prometheus.
func (w *writer) addClients() error {
	authority := w.shared["ca.crt"]
	sidecar := fmt.Appendf(nil, "%sUNDERSTUDY_TO=%s\nUNDERSTUDY_TLS_CA=%s\n",
		generated, strings.Join(w.addresses("amqps://", "amqps"), ","), path.Join(hostFiles, "ca.crt"))
	if len(w.Sidecars) > 0 {
		sidecar = fmt.Appendf(sidecar, "UNDERSTUDY_METRICS=0.0.0.0:%s\n", sidecarMetricsPort)
	}
	w.add("sidecar", map[string][]byte{"sidecar.env": sidecar, "ca.crt": authority})

	w.files["operator.env"] = fmt.Appendf(nil,
		"%sexport UNDERSTUDY_ADMIN_URL=%s\nexport UNDERSTUDY_ADMIN_CA=%s\nexport UNDERSTUDY_USER=%s\n",
		generated, safetext.ShellWord(strings.Join(w.addresses("https://", "admin"), ",")),
		safetext.ShellWord(filepath.Join(w.path, "sidecar", "ca.crt")),
		safetext.ShellWord("admin:"+strings.TrimSpace(string(w.password))))

	if !w.Kubernetes { // the chart has a ServiceMonitor
		w.add("prometheus", map[string][]byte{"prometheus.yml": encode(w.prometheus()), "understudy-ca.crt": authority})
		w.keep(filepath.Join("prometheus", MonitoringPassword), newSecret)
	}
	return w.err
}

// MonitoringPassword is the file with which Prometheus logs in as the user prometheus.
const MonitoringPassword = "understudy-password"

// job returns a job of Prometheus that scrapes a listener on all nodes.
func (w *writer) job(name, setting string) object {
	var sites []object
	for _, s := range w.sites {
		var targets []string
		for _, host := range s.hosts {
			targets = append(targets, w.address(host, setting))
		}
		sites = append(sites, object{"labels": object{"site": s.name}, "targets": targets})
	}
	return object{"job_name": name, "scheme": "https", "tls_config": object{"ca_file": "understudy-ca.crt"}, "static_configs": sites}
}

func (w *writer) prometheus() object {
	vhosts := w.job("vhosts", "admin")
	vhosts["metrics_path"] = "/metrics/vhosts"
	vhosts["basic_auth"] = object{"username": "prometheus", "password_file": MonitoringPassword}
	jobs := []object{w.job("understudy", "metrics-tls"), vhosts}
	var sidecars []string
	for _, host := range w.Sidecars {
		sidecars = append(sidecars, net.JoinHostPort(host, sidecarMetricsPort))
	}
	if len(sidecars) > 0 {
		jobs = append(jobs, object{"job_name": "sidecars", "static_configs": []object{{"targets": sidecars}}})
	}
	return object{
		"global": object{"scrape_interval": "15s", "evaluation_interval": "15s"}, "rule_files": []string{"alerts.yaml"},
		"scrape_configs": jobs,
	}
}
