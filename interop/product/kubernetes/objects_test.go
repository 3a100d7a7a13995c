//go:build interop

package kubernetes

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net/http"
	"slices"
	"sync"
)

// core is the path of the namespace's core objects.
const core = "/api/v1/namespaces/" + namespace + "/"

type object = map[string]any

// The following types have those fields of Kubernetes' objects that the stand-ins read.

type metadata struct {
	Name, UID                  string
	Labels, Annotations        map[string]string
	DeletionGracePeriodSeconds *int // nil unless the object is being deleted
}

type pod struct {
	Metadata metadata
	Spec     struct {
		NodeName                   string
		InitContainers, Containers []container
		Volumes                    []volume
	}
	Status struct{ PodIP string }
}

type container struct {
	Image string
	Args  []string
	Env   []struct {
		Name, Value string
		ValueFrom   struct {
			FieldRef     struct{ FieldPath string }
			SecretKeyRef struct{ Name, Key string }
		}
	}
	Ports                                       []port
	VolumeMounts                                []struct{ Name, MountPath string }
	StartupProbe, ReadinessProbe, LivenessProbe *probe
	Lifecycle                                   struct {
		PreStop struct{ Exec struct{ Command []string } }
	}
}

type probe struct {
	HTTPGet struct {
		Path string
		Port any // a number or a name
	}
	InitialDelaySeconds, PeriodSeconds, FailureThreshold int
}

type port struct {
	Name                string
	Port, ContainerPort int
}

type volume struct {
	Name                  string
	Secret                struct{ SecretName string }
	ConfigMap             struct{ Name string }
	PersistentVolumeClaim struct{ ClaimName string }
}

type claim struct {
	Metadata metadata
	Spec     struct {
		Resources struct{ Requests struct{ Storage string } }
	}
	Status struct {
		Phase    string
		Capacity struct{ Storage string }
	}
}

type service struct {
	Metadata metadata
	Spec     struct {
		Type, ClusterIP string
		Ports           []port
	}
}

type endpointSlice struct {
	Metadata  metadata
	Ports     []port
	Endpoints []struct {
		Addresses  []string
		Hostname   string
		Conditions struct{ Ready bool }
	}
}

func (c *cluster) request(method, path string, in any) (io.ReadCloser, error) {
	body, err := json.Marshal(in)
	if err != nil {
		return nil, err
	}
	r, err := http.NewRequestWithContext(c.ctx, method, c.url+path, bytes.NewReader(body))
	if err != nil {
		return nil, err
	}
	r.Header = http.Header{"Authorization": {"Bearer " + apiToken}, "Content-Type": {"application/json"}}
	if method == http.MethodPatch {
		r.Header.Set("Content-Type", "application/strategic-merge-patch+json")
	}
	response, err := c.client.Do(r)
	if err != nil {
		return nil, err
	}
	if response.StatusCode/100 != 2 {
		defer response.Body.Close()
		body, _ = io.ReadAll(response.Body)
		return nil, fmt.Errorf("%s %s: %s: %s", method, path, response.Status, body)
	}
	return response.Body, nil
}

// call sends a request to the API server, and decodes the response into out unless that is nil.
func (c *cluster) call(method, path string, in, out any) error {
	body, err := c.request(method, path, in)
	if err != nil {
		return err
	}
	defer body.Close()
	if out == nil {
		_, err = io.Copy(io.Discard, body)
		return err
	}
	return json.NewDecoder(body).Decode(out)
}

// mirror holds the current objects of one kind, by name.
type mirror[T any] struct {
	mu      sync.Mutex
	objects map[string]T
}

// follow keeps the mirror current until the test ends. A watch lasts longer than any test.
func (m *mirror[T]) follow(c *cluster, path string) {
	body, err := c.request(http.MethodGet, path+"?watch=true&resourceVersion=0&timeoutSeconds=86400", nil)
	must(c.t, err)
	c.work.Go(func() {
		defer body.Close()
		var err error
		for events := json.NewDecoder(body); err == nil; {
			err = m.applyNext(events)
		}
		if c.ctx.Err() == nil {
			c.t.Errorf("watching %s: %v", path, err)
		}
	})
}

func (m *mirror[T]) applyNext(events *json.Decoder) error {
	var event struct {
		Type   string
		Object json.RawMessage
	}
	var named struct{ Metadata metadata }
	var value T
	if err := events.Decode(&event); err != nil {
		return err
	}
	for _, into := range []any{&named, &value} {
		if err := json.Unmarshal(event.Object, into); err != nil {
			return err
		}
	}
	if event.Type != "DELETED" {
		m.set(named.Metadata.Name, value)
		return nil
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	delete(m.objects, named.Metadata.Name)
	return nil
}

func (m *mirror[T]) set(name string, value T) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.objects == nil {
		m.objects = map[string]T{}
	}
	m.objects[name] = value
}

// get returns the object with a name, or the zero value.
func (m *mirror[T]) get(name string) T {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.objects[name]
}

func (m *mirror[T]) all() []T {
	m.mu.Lock()
	defer m.mu.Unlock()
	return slices.Collect(maps.Values(m.objects))
}
