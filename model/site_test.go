package model_test

import (
	"testing"

	"github.com/millrace/millrace/model"
)

func TestSiteReadsAsFileAndLine(t *testing.T) {
	for _, tt := range []struct {
		site model.Site
		want string
	}{
		{model.Site{File: "/home/ann/shop/orders.go", Line: 12}, "orders.go:12"},
		{model.Site{}, "unknown"},
	} {
		if got := tt.site.String(); got != tt.want {
			t.Errorf("%#v reads %q, want %q", tt.site, got, tt.want)
		}
	}
}
