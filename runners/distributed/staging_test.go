package distributed

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"io"
	"log/slog"
	"math/rand/v2"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"

	jobpb "github.com/apache/beam/sdks/v2/go/pkg/beam/model/jobmanagement_v1"
	pipepb "github.com/apache/beam/sdks/v2/go/pkg/beam/model/pipeline_v1"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/transforms"
)

// jobService is a fake Beam job service. It accepts a pipeline, fetches the workers' artifacts, and reports the job as
// done.
type jobService struct {
	jobpb.UnimplementedJobServiceServer
	jobpb.UnimplementedArtifactStagingServiceServer
	address string
	files   []*pipepb.ArtifactInformation // the artifacts that the workers need
	fetched [][]byte
	// described lists the pipeline options that the service reports as supported.
	described []*jobpb.PipelineOptionDescriptor
	submitted *jobpb.PrepareJobRequest
	// refuses returns the job's failure message, or "" if the job succeeds.
	refuses func(*jobpb.PrepareJobRequest) string
	listed  []*jobpb.JobInfo
}

const stagingToken = "for this job"

func startJobService(t *testing.T) *jobService {
	t.Helper()
	l, err := net.Listen("tcp", "localhost:0")
	if err != nil {
		t.Fatal(err)
	}
	s := &jobService{address: l.Addr().String()}
	server := grpc.NewServer()
	jobpb.RegisterJobServiceServer(server, s)
	jobpb.RegisterArtifactStagingServiceServer(server, s)
	go server.Serve(l) //nolint:errcheck // it ends with Stop
	t.Cleanup(server.Stop)
	return s
}

func (s *jobService) Prepare(_ context.Context, r *jobpb.PrepareJobRequest) (*jobpb.PrepareJobResponse, error) {
	s.submitted = r
	for _, env := range r.GetPipeline().GetComponents().GetEnvironments() {
		s.files = append(s.files, env.GetDependencies()...)
	}
	return &jobpb.PrepareJobResponse{ArtifactStagingEndpoint: &pipepb.ApiServiceDescriptor{Url: s.address}, StagingSessionToken: stagingToken}, nil
}

func (s *jobService) GetJobs(context.Context, *jobpb.GetJobsRequest) (*jobpb.GetJobsResponse, error) {
	return &jobpb.GetJobsResponse{JobInfo: s.listed}, nil
}

func (s *jobService) DescribePipelineOptions(context.Context, *jobpb.DescribePipelineOptionsRequest) (*jobpb.DescribePipelineOptionsResponse, error) {
	return &jobpb.DescribePipelineOptionsResponse{Options: s.described}, nil
}

func (s *jobService) Run(context.Context, *jobpb.RunJobRequest) (*jobpb.RunJobResponse, error) {
	return &jobpb.RunJobResponse{JobId: "job"}, nil
}

func (s *jobService) GetMessageStream(_ *jobpb.JobMessagesRequest, stream jobpb.JobService_GetMessageStreamServer) error {
	state := jobpb.JobState_DONE
	if s.refuses != nil {
		if why := s.refuses(s.submitted); why != "" {
			state = jobpb.JobState_FAILED
			if err := stream.Send(&jobpb.JobMessagesResponse{Response: &jobpb.JobMessagesResponse_MessageResponse{
				MessageResponse: &jobpb.JobMessage{Importance: jobpb.JobMessage_JOB_MESSAGE_ERROR, MessageText: why}}}); err != nil {
				return err
			}
		}
	}
	return stream.Send(&jobpb.JobMessagesResponse{Response: &jobpb.JobMessagesResponse_StateResponse{
		StateResponse: &jobpb.JobStateEvent{State: state}}})
}

func (s *jobService) GetJobMetrics(context.Context, *jobpb.GetJobMetricsRequest) (*jobpb.GetJobMetricsResponse, error) {
	return &jobpb.GetJobMetricsResponse{}, nil
}

// ReverseArtifactRetrievalService fetches the artifacts, and then requests a file that is not one of them.
func (s *jobService) ReverseArtifactRetrievalService(stream jobpb.ArtifactStagingService_ReverseArtifactRetrievalServiceServer) error {
	first, err := stream.Recv()
	if err != nil || first.GetStagingToken() != stagingToken {
		return err
	}
	err = stream.Send(&jobpb.ArtifactRequestWrapper{Request: &jobpb.ArtifactRequestWrapper_ResolveArtifact{
		ResolveArtifact: &jobpb.ResolveArtifactsRequest{Artifacts: s.files}}})
	if err != nil {
		return err
	}
	resolved, err := stream.Recv()
	if err != nil {
		return err
	}
	secret, err := proto.Marshal(&pipepb.ArtifactFilePayload{Path: "/etc/hosts"})
	if err != nil {
		return err
	}
	for _, file := range append(resolved.GetResolveArtifactResponse().GetReplacements(), &pipepb.ArtifactInformation{TypeUrn: "beam:artifact:type:file:v1", TypePayload: secret}) {
		if err := s.fetch(stream, file); err != nil {
			return err
		}
	}
	return nil
}

func (s *jobService) fetch(stream jobpb.ArtifactStagingService_ReverseArtifactRetrievalServiceServer, file *pipepb.ArtifactInformation) error {
	err := stream.Send(&jobpb.ArtifactRequestWrapper{Request: &jobpb.ArtifactRequestWrapper_GetArtifact{
		GetArtifact: &jobpb.GetArtifactRequest{Artifact: file}}})
	if err != nil {
		return err
	}
	var content []byte
	for {
		m, err := stream.Recv()
		if err != nil {
			return err
		}
		if m.GetIsLast() {
			s.fetched = append(s.fetched, content)
			return nil
		}
		content = append(content, m.GetGetArtifactResponse().GetData()...)
	}
}

// writeFakeWorkerBinary writes a fake worker binary that is larger than two artifact chunks.
func writeFakeWorkerBinary(t *testing.T) (path string, content []byte) {
	t.Helper()
	content = make([]byte, 2*chunkSize+17)
	luck := rand.NewChaCha8([32]byte{})
	if _, err := io.ReadFull(luck, content); err != nil {
		t.Fatal(err)
	}
	path = filepath.Join(t.TempDir(), "requests")
	if err := os.WriteFile(path, content, 0o600); err != nil {
		t.Fatal(err)
	}
	return path, content
}

func TestTheEngineGetsTheProgramForItsWorkers(t *testing.T) {
	s := startJobService(t)
	path, content := writeFakeWorkerBinary(t)
	var p model.Pipeline
	transforms.Create(&p, 1)
	r := Runner{Endpoint: s.address, Workers: "docker:apache/beam_go_sdk:2.77.0", WorkerBinary: path, Logger: slog.New(slog.DiscardHandler)}
	if _, err := r.Run(t.Context(), &p); err != nil {
		t.Fatal(err)
	}
	if len(s.files) != 1 || len(s.fetched) != 2 {
		t.Fatalf("the workers need %d files, and the job service fetched %d; want 1 and 2", len(s.files), len(s.fetched))
	}
	for i, got := range s.fetched { // the second request named another file, but must also return the program
		if !bytes.Equal(got, content) {
			t.Errorf("file %d is not the program", i)
		}
	}
	var file pipepb.ArtifactFilePayload
	if err := proto.Unmarshal(s.files[0].GetTypePayload(), &file); err != nil {
		t.Fatal(err)
	}
	if sum := sha256.Sum256(content); file.GetSha256() != hex.EncodeToString(sum[:]) {
		t.Errorf("the hash is %s", file.GetSha256())
	}
	if role := s.files[0].GetRoleUrn(); role != "beam:artifact:role:go_worker_binary:v1" {
		t.Errorf("the role is %s", role)
	}
}

func TestNoProgramIsCopiedForWorkersThatHaveIt(t *testing.T) {
	for _, r := range []Runner{{}, {Workers: "localhost:7070"}, {Workers: "process:/opt/requests", WorkerBinary: "none"}} {
		s := startJobService(t)
		var p model.Pipeline
		transforms.Create(&p, 1)
		r.Endpoint, r.Logger = s.address, slog.New(slog.DiscardHandler)
		if _, err := r.Run(t.Context(), &p); err != nil {
			t.Fatal(err)
		}
		if len(s.files)+len(s.fetched) > 0 {
			t.Errorf("workers %q: the worker binary was staged", r.Workers)
		}
	}
}

func TestWhichProgramTheWorkersRun(t *testing.T) {
	this, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	for _, tt := range []struct{ workers, binary, system, want, problem string }{
		{workers: "docker:beam", system: "linux/amd64", want: this},
		{workers: "docker:beam", system: "darwin/arm64", problem: "build one with GOOS=linux GOARCH=amd64"},
		{workers: "docker:beam", system: "darwin/arm64", binary: "/tmp/requests", want: "/tmp/requests"},
		{workers: "docker:requests", system: "darwin/arm64", binary: "none"},
		{system: "darwin/arm64"},
	} {
		got, err := (&Runner{Workers: tt.workers, WorkerBinary: tt.binary}).workerBinary(tt.system)
		if got != tt.want || (err == nil) != (tt.problem == "") || err != nil && !strings.Contains(err.Error(), tt.problem) {
			t.Errorf("%+v: got %q and %v", tt, got, err)
		}
	}
}

func TestArtifactStagingEndpoint(t *testing.T) {
	for _, tt := range []struct{ told, endpoint, want string }{
		{"0.0.0.0:8098", "job-service:8099", "job-service:8098"},
		{"[::]:8098", "job-service:8099", "job-service:8098"},
		{"localhost:8098", "10.0.0.5:8099", "10.0.0.5:8098"},
		{"localhost:8098", "localhost:8099", "localhost:8098"},
		{"files:8098", "job-service:8099", "files:8098"},
		{"", "job-service:8099", ""},
	} {
		if got := replaceLocalHost(tt.told, tt.endpoint); got != tt.want {
			t.Errorf("the job service at %s reports %q: got %q, want %q", tt.endpoint, tt.told, got, tt.want)
		}
	}
}
