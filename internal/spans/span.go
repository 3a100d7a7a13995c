package spans

import (
	"encoding/hex"
	"fmt"
	"time"

	common "go.opentelemetry.io/proto/otlp/common/v1"
	trace "go.opentelemetry.io/proto/otlp/trace/v1"
)

// Span is a received span.
type Span struct {
	Trace, ID, Parent string // hexadecimal; Parent is "" for a root span
	Name, Kind        string
	Start, End        time.Time
	Attributes        map[string]any // string, int64, float64 or bool
	Events            map[string]time.Time
	Links             []string // ids of spans
	Error             string   // "" where the status is no error
	Resource          map[string]any
}

// Text returns an attribute as text, or "" if the span does not have it.
func (s *Span) Text(key string) string {
	if v, ok := s.Attributes[key]; ok {
		return fmt.Sprint(v)
	}
	return ""
}

func spanOf(x *trace.Span, resource map[string]any) Span {
	s := Span{
		Trace: hex.EncodeToString(x.TraceId), ID: hex.EncodeToString(x.SpanId), Parent: hex.EncodeToString(x.ParentSpanId),
		Name: x.Name, Kind: kinds[x.Kind], Start: time.Unix(0, int64(x.StartTimeUnixNano)), End: time.Unix(0, int64(x.EndTimeUnixNano)),
		Attributes: valuesOf(x.Attributes), Events: map[string]time.Time{}, Resource: resource,
	}
	for _, e := range x.Events {
		s.Events[e.Name] = time.Unix(0, int64(e.TimeUnixNano))
	}
	for _, l := range x.Links {
		s.Links = append(s.Links, hex.EncodeToString(l.SpanId))
	}
	if x.Status.GetCode() == trace.Status_STATUS_CODE_ERROR {
		s.Error = x.Status.Message
	}
	return s
}

var kinds = map[trace.Span_SpanKind]string{trace.Span_SPAN_KIND_INTERNAL: "internal", trace.Span_SPAN_KIND_SERVER: "server",
	trace.Span_SPAN_KIND_CLIENT: "client", trace.Span_SPAN_KIND_PRODUCER: "producer", trace.Span_SPAN_KIND_CONSUMER: "consumer"}

func valuesOf(list []*common.KeyValue) map[string]any {
	values := map[string]any{}
	for _, x := range list {
		switch v := x.Value.GetValue().(type) {
		case *common.AnyValue_StringValue:
			values[x.Key] = v.StringValue
		case *common.AnyValue_IntValue:
			values[x.Key] = v.IntValue
		case *common.AnyValue_DoubleValue:
			values[x.Key] = v.DoubleValue
		case *common.AnyValue_BoolValue:
			values[x.Key] = v.BoolValue
		}
	}
	return values
}
