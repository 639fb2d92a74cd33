package mistakes_test

import (
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/metric"
)

var metricErrors = []mistake{
	{"an empty name", func(p *model.Pipeline) {
		metric.NewCounter(p, "")
	}},
	{"a counter and a gauge with the same name", func(p *model.Pipeline) {
		metric.NewCounter(p, "orders")
		metric.NewGauge(p, "orders")
	}},
	{"a histogram without bounds", func(p *model.Pipeline) {
		metric.NewHistogram(p, "cents")
	}},
	{"bounds that do not increase", func(p *model.Pipeline) {
		metric.NewHistogram(p, "cents", 10, 10, 100)
	}},
	{"histograms with the same name and different bounds", func(p *model.Pipeline) {
		metric.NewHistogram(p, "cents", 10)
		metric.NewHistogram(p, "cents", 20)
	}},
}
