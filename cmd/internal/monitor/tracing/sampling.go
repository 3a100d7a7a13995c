package tracing

import (
	"cmp"
	"fmt"
	"log/slog"
	"os"
	"strconv"
	"strings"

	"github.com/understudy-mq/understudy/core"
)

// CheckSampling validates the setting that selects which messages are traced.
func CheckSampling(text string) error {
	if _, ok := core.ParseSampling(text); !ok {
		return fmt.Errorf("%q must be follow, off, or a ratio from 0 to 1 such as 0.01", text)
	}
	return nil
}

// samplingOf returns the sampling of a setting or, if that is empty, of OpenTelemetry's variables.
// A variable that cannot be used is logged and replaced by its default, as the specification asks.
func samplingOf(setting string, log *slog.Logger) (s core.Sampling, err error) {
	if setting != "" {
		s, _ = core.ParseSampling(setting)
		return s, CheckSampling(setting)
	}
	switch name := keyword("OTEL_TRACES_SAMPLER"); name {
	case "", "parentbased_always_off":
	case "always_off":
		s.Off = true
	case "always_on", "parentbased_always_on":
		s.Share = 1
	case "traceidratio", "parentbased_traceidratio":
		argument := cmp.Or(keyword("OTEL_TRACES_SAMPLER_ARG"), "1")
		if s.Share, err = strconv.ParseFloat(argument, 64); err != nil || !(s.Share >= 0 && s.Share <= 1) {
			log.Warn("OTEL_TRACES_SAMPLER_ARG is not a ratio from 0 to 1: using 1", "value", argument)
			s.Share = 1
		}
	default:
		log.Warn("OTEL_TRACES_SAMPLER is not supported: using the publishers' sampling decisions", "value", name)
	}
	return s, nil
}

// keyword reads an environment variable whose values are case-insensitive.
func keyword(name string) string { return strings.ToLower(strings.TrimSpace(os.Getenv(name))) }
