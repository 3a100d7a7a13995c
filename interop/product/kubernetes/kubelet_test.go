//go:build interop

package kubernetes

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/understudy-mq/understudy/internal/task"
)

const (
	storageClass = "directories"
	imageUser    = 10001
	entrypoint   = "/usr/bin/understudy"
)

// binaryOf returns the program of an image, or nothing for an application's image.
func binaryOf(name string) string {
	return map[string]string{image: os.Getenv("UNDERSTUDY_BINARY"), formerImage: os.Getenv(formerVariable)}[name]
}

// provisionVolumes gives each claim a volume that any host can attach, and enlarges it on request.
// A failed request is repeated at the next tick.
func (c *cluster) provisionVolumes() {
	provided := map[string]bool{}
	c.every(func() {
		for _, cl := range c.claims.all() {
			m, size := cl.Metadata, object{"storage": cl.Spec.Resources.Requests.Storage}
			if cl.Status.Phase == "Bound" && cl.Status.Capacity.Storage != size["storage"] {
				status := object{"status": object{"capacity": size}}
				_ = c.call(http.MethodPatch, core+"persistentvolumeclaims/"+m.Name+"/status", status, nil)
			}
			provided[m.UID] = provided[m.UID] || nil == c.call(http.MethodPost, "/api/v1/persistentvolumes", object{
				"metadata": object{"name": m.UID},
				"spec": object{
					"capacity": size, "accessModes": []string{"ReadWriteOnce"}, "storageClassName": storageClass,
					"hostPath": object{"path": c.volumeDir(cl)}, "claimRef": object{"namespace": namespace, "name": m.Name, "uid": m.UID},
				},
			}, nil)
		}
	})
}

func (c *cluster) volumeDir(cl claim) string {
	return filepath.Join(c.state, "volume-"+cl.Metadata.UID)
}

// runPods runs every pod that the scheduler has placed.
func (c *cluster) runPods() {
	known := map[string]bool{}
	c.every(func() {
		for _, p := range c.pods.all() {
			if p.Spec.NodeName == "" || known[p.Metadata.UID] {
				continue
			}
			known[p.Metadata.UID] = true
			s := &sandbox{c: c, pod: p, ip: fmt.Sprintf("10.%d.0.%d", c.number, 1+len(known))}
			s.root = filepath.Join(c.state, fmt.Sprintf("%02d-%s", len(known), p.Metadata.Name))
			c.work.Go(func() {
				if err := s.run(); err != nil && c.ctx.Err() == nil {
					c.t.Errorf("%s, pod %s: %v", c.name, p.Metadata.Name, err)
				}
			})
		}
	})
}

// sandbox runs the container of a pod that has Understudy's image. The tests play any other.
type sandbox struct {
	c *cluster
	pod
	container
	ip, root  string
	variables []string
	mounts    []string
}

// networkOf returns the path of the network namespace of the pod with an address.
func networkOf(ip string) string { return "/run/netns/" + ip }

// run restarts the container until the pod is deleted, and then confirms the deletion.
func (s *sandbox) run() error {
	all := slices.Concat(s.Spec.InitContainers, s.Spec.Containers)
	at := slices.IndexFunc(all, func(c container) bool { return binaryOf(c.Image) != "" })
	if at < 0 {
		return errors.New("no container has a known image")
	}
	s.container = all[at]
	err := errors.Join(s.connect(), s.buildRoot(), s.resolveVariables())
	for err == nil && s.grace() == nil && s.c.ctx.Err() == nil {
		s.report("Running", false)
		if power := s.c.power(); power.Err() == nil {
			err = s.runContainer(power)
		}
		task.Sleep(s.c.ctx, time.Second)
	}
	if err := errors.Join(err, s.release()); err != nil {
		return err
	}
	s.report("Succeeded", false)
	// This fails if the pod is gone already.
	_ = s.c.call(http.MethodDelete, core+"pods/"+s.Metadata.Name,
		object{"gracePeriodSeconds": 0, "preconditions": object{"uid": s.Metadata.UID}}, nil)
	return nil
}

// grace returns the seconds that the deleted pod has for its stop, or nil if it is not deleted.
func (s *sandbox) grace() *int {
	if now := s.c.pods.get(s.Metadata.Name).Metadata; now.UID == s.Metadata.UID {
		return now.DeletionGracePeriodSeconds
	}
	return new(0)
}

func (s *sandbox) device() string { return "v" + s.ip }

func (s *sandbox) connect() error {
	_, err := shell(s.c.ctx, "/", fmt.Sprintf(`ip netns add %[1]s
ip link add name %[2]s master pods%[3]d up type veth peer name eth0 netns %[1]s
ip -n %[1]s -batch - <<END
link set lo up
link set eth0 up
address add %[1]s/24 dev eth0
route add default via %[4]s
END`, s.ip, s.device(), s.c.number, s.c.gateway()))
	return err
}

func (s *sandbox) release() error {
	_, err := shell(context.Background(), "/", fmt.Sprintf("ip link delete %s; ip netns delete %s", s.device(), s.ip))
	for _, path := range s.mounts {
		err = errors.Join(err, syscall.Unmount(path, syscall.MNT_DETACH))
	}
	return err
}

// buildRoot creates the container's file system, in which it can write only to its volumes.
func (s *sandbox) buildRoot() error {
	resolver := fmt.Sprintf("nameserver %s\nsearch %s svc.cluster.local cluster.local\noptions ndots:5\n", s.c.gateway(), serviceDomain[1:])
	err := errors.Join(
		s.write("/etc/resolv.conf", []byte(resolver)), s.write("/etc/hosts", []byte("127.0.0.1 localhost\n")),
		s.write(entrypoint, nil), s.bind(binaryOf(s.Image), entrypoint),
		os.Mkdir(s.root+"/proc", 0o755), s.bind("/proc", "/proc"),
	)
	for _, m := range s.VolumeMounts {
		v := s.Spec.Volumes[slices.IndexFunc(s.Spec.Volumes, func(v volume) bool { return v.Name == m.Name })]
		err = errors.Join(err, os.MkdirAll(s.root+m.MountPath, 0o755), s.mount(v, m.MountPath))
	}
	return err
}

func (s *sandbox) write(path string, content []byte) error {
	return errors.Join(os.MkdirAll(filepath.Dir(s.root+path), 0o755), os.WriteFile(s.root+path, content, 0o440),
		os.Chown(s.root+path, 0, imageUser))
}

func (s *sandbox) bind(source, path string) error {
	s.mounts = append(s.mounts, s.root+path)
	return syscall.Mount(source, s.root+path, "", syscall.MS_BIND, "")
}

// mount provides a volume. It ignores the service account's token, which Understudy does not use.
func (s *sandbox) mount(v volume, path string) (err error) {
	var secret struct{ Data map[string][]byte }
	var config struct{ Data map[string]string }
	switch {
	case v.Secret.SecretName != "":
		err = s.c.call(http.MethodGet, core+"secrets/"+v.Secret.SecretName, nil, &secret)
	case v.ConfigMap.Name != "":
		err = s.c.call(http.MethodGet, core+"configmaps/"+v.ConfigMap.Name, nil, &config)
	case v.PersistentVolumeClaim.ClaimName != "":
		var cl claim
		err = s.c.call(http.MethodGet, core+"persistentvolumeclaims/"+v.PersistentVolumeClaim.ClaimName, nil, &cl)
		dir := s.c.volumeDir(cl)
		return errors.Join(err, os.MkdirAll(dir, 0o755), os.Chown(dir, 0, imageUser), os.Chmod(dir, 0o775|os.ModeSetgid), s.bind(dir, path))
	}
	for key, content := range secret.Data {
		err = errors.Join(err, s.write(path+"/"+key, content))
	}
	for key, content := range config.Data {
		err = errors.Join(err, s.write(path+"/"+key, []byte(content)))
	}
	return err
}

// resolveVariables computes the container's environment, and replaces the references to it in the arguments.
func (s *sandbox) resolveVariables() error {
	fields := map[string]string{"metadata.name": s.Metadata.Name, "spec.nodeName": s.Spec.NodeName}
	for key, value := range s.Metadata.Labels {
		fields["metadata.labels['"+key+"']"] = value
	}
	s.variables = []string{"PATH=/usr/bin", "UNDERSTUDY_DATA=/var/lib/understudy/data", "UNDERSTUDY_IMAGE=1"} // those of the image
	s.Args = slices.Clone(s.Args)
	for _, e := range s.Env {
		value := e.Value + fields[e.ValueFrom.FieldRef.FieldPath]
		if from := e.ValueFrom.SecretKeyRef; from.Name != "" {
			var secret struct{ Data map[string][]byte }
			if err := s.c.call(http.MethodGet, core+"secrets/"+from.Name, nil, &secret); err != nil {
				return err
			}
			value = string(secret.Data[from.Key])
		}
		s.variables = append(s.variables, e.Name+"="+value)
		for i := range s.Args {
			s.Args[i] = strings.ReplaceAll(s.Args[i], "$("+e.Name+")", value)
		}
	}
	return nil
}

// start starts a process in the container. The returned channel is closed when it has ended.
func (s *sandbox) start(ctx context.Context, argv ...string) (*os.Process, <-chan struct{}, error) {
	log, err := os.OpenFile(s.root+".log", os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o644)
	if err != nil {
		return nil, nil, err
	}
	defer log.Close()
	user := fmt.Sprint(imageUser)
	enter := []string{"--net=" + networkOf(s.ip), "--root=" + s.root, "--wd=" + s.root, "--setuid=" + user, "--setgid=" + user}
	cmd := exec.CommandContext(ctx, "nsenter", append(enter, argv...)...)
	cmd.Env = s.variables
	cmd.Stdout = log
	cmd.Stderr = log
	if err := cmd.Start(); err != nil {
		return nil, nil, err
	}
	ended := make(chan struct{})
	s.c.work.Go(func() {
		defer close(ended)
		_ = cmd.Wait() // the log has the reason
	})
	return cmd.Process, ended, nil
}

// runContainer runs the container once. It returns when the process has ended.
func (s *sandbox) runContainer(power context.Context) error {
	ctx, kill := context.WithCancel(power)
	defer kill()
	process, ended, err := s.start(ctx, append([]string{entrypoint}, s.Args...)...)
	if err != nil {
		return err
	}
	for ready, alive := false, time.Now(); s.grace() == nil; {
		select {
		case <-ended:
			return nil
		case <-time.After(5 * tick):
		}
		if now := s.passes(cmp.Or(s.ReadinessProbe, s.StartupProbe)); now != ready && s.report("Running", now) {
			ready = now
		}
		if p := s.LivenessProbe; ready || s.passes(p) {
			alive = time.Now()
		} else if time.Since(alive) > time.Duration(p.InitialDelaySeconds+p.PeriodSeconds*p.FailureThreshold)*time.Second {
			kill()
		}
	}
	return s.stop(ctx, kill, process, ended)
}

// stop runs the preStop hook and sends SIGTERM. It kills the container after the grace period.
func (s *sandbox) stop(ctx context.Context, kill func(), process *os.Process, ended <-chan struct{}) error {
	defer time.AfterFunc(time.Duration(*s.grace())*time.Second, kill).Stop()
	if hook := s.Lifecycle.PreStop.Exec.Command; hook != nil {
		_, hookEnded, err := s.start(ctx, hook...)
		if err != nil && ctx.Err() == nil {
			return err
		}
		select {
		case <-hookEnded:
		case <-ended:
		}
	}
	_ = process.Signal(syscall.SIGTERM) // it may have ended
	<-ended
	return nil
}

func (s *sandbox) passes(p *probe) bool {
	if p == nil {
		return true
	}
	number := p.HTTPGet.Port
	if at := slices.IndexFunc(s.Ports, func(named port) bool { return named.Name == number }); at >= 0 {
		number = s.Ports[at].ContainerPort
	}
	response, err := (&http.Client{Timeout: 5 * time.Second}).Get(fmt.Sprintf("http://%s:%v%s", s.ip, number, p.HTTPGet.Path))
	if err != nil {
		return false
	}
	defer response.Body.Close()
	return response.StatusCode == http.StatusOK
}

// report sets the pod's status, and reports whether it could. The UID protects a successor with the same name.
func (s *sandbox) report(phase string, ready bool) bool {
	condition := object{"type": "Ready", "status": map[bool]string{true: "True", false: "False"}[ready], "lastTransitionTime": time.Now()}
	return nil == s.c.call(http.MethodPatch, core+"pods/"+s.Metadata.Name+"/status", object{
		"metadata": object{"uid": s.Metadata.UID},
		"status":   object{"phase": phase, "podIP": s.ip, "podIPs": []object{{"ip": s.ip}}, "conditions": []object{condition}},
	}, nil)
}
