package declared

// What 15d1c06 offered in package runners/metrics.

import (
	"github.com/millrace/millrace/runners"
	"github.com/millrace/millrace/runners/metrics"
	"github.com/prometheus/client_golang/prometheus"
	"net/http"
)

var _ func(report func() runners.Report) prometheus.Collector = metrics.Collector
var _ func(report func() runners.Report) http.Handler = metrics.Handler
