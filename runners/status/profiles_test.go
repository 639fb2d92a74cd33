package status

import (
	"net/http"
	"testing"
)

func TestProfilesFollowTheAccessRules(t *testing.T) {
	r := newServerWithJob(t, Access{Token: "secret"})
	for _, name := range []string{"", "heap", "profile", "goroutine?debug=1"} {
		r.want("debug/pprof/"+name, http.StatusUnauthorized, "token")
	}
	token := []string{"Authorization", "Bearer secret"}
	r.want("debug/pprof/", http.StatusOK, `"heap"`, token...)
	r.want("debug/pprof/goroutine?debug=1", http.StatusOK, "goroutine profile", token...)
	r.want("debug/pprof/profile?seconds=1", http.StatusOK, "\x1f\x8b", token...)
	r.want("debug/pprof/profile?seconds=301", http.StatusBadRequest, "from 1 to 300", token...)
	r.want("debug/pprof/cmdline", http.StatusNotFound, "no such profile", token...)
}
