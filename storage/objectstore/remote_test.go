package objectstore

import (
	"bytes"
	"context"
	"crypto/md5"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"net/url"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"mainstem/internal/pipenet"
	"mainstem/storage/objectstore/coldstorage"
)

const digits = "0123456789"

// TestMain keeps the tests away from the credentials of the user and from the metadata service.
func TestMain(m *testing.M) {
	var err error
	for _, entry := range os.Environ() {
		if name, _, _ := strings.Cut(entry, "="); strings.HasPrefix(name, "AWS_") {
			err = errors.Join(err, os.Unsetenv(name))
		}
	}
	if err := errors.Join(err, os.Setenv("AWS_EC2_METADATA_DISABLED", "true"), os.Setenv("AWS_CONFIG_FILE", os.DevNull),
		os.Setenv("AWS_SHARED_CREDENTIALS_FILE", os.DevNull)); err != nil {
		panic(err)
	}
	m.Run()
}

// serveInMemory returns a transport that sends the requests for all hosts and schemes to a handler.
func serveInMemory(t *testing.T, handle http.HandlerFunc) http.RoundTripper {
	listener, server := pipenet.Listen(), &http.Server{Handler: handle}
	var serving sync.WaitGroup
	serving.Go(func() { _ = server.Serve(listener) })
	transport := &http.Transport{DialContext: listener.Dial, DialTLSContext: listener.Dial, DisableCompression: true}
	t.Cleanup(func() {
		transport.CloseIdleConnections()
		server.Close()
		serving.Wait()
	})
	return transport
}

func openInMemory(t *testing.T, location string, handle http.HandlerFunc) Bucket {
	t.Helper()
	u, err := url.Parse(location)
	var b Bucket
	if transport := serveInMemory(t, handle); err == nil && u.Scheme == "azblob" {
		b, err = openAzure(u, "AccountName=a;AccountKey=a2V5;BlobEndpoint=https://store.test", transport)
	} else if err == nil {
		b, err = openS3(u, transport, &awsChain{client: &http.Client{Transport: transport}})
	}
	if err != nil {
		t.Fatal(err)
	}
	return b
}

// script handles a request of S3 or Azure. number counts the requests from 1.
type script func(w http.ResponseWriter, r *http.Request, number int)

// withBothClients runs a test with a fake clock for each kind of store. requests returns their number.
func withBothClients(t *testing.T, name string, handle script, test func(t *testing.T, b Bucket, requests func() int)) {
	for kind, location := range map[string]string{"s3": "s3://bucket/p?endpoint=store.test&region=r", "azure": "azblob://b/p"} {
		t.Run(name+"/"+kind, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var count atomic.Int64
				b := openInMemory(t, location, func(w http.ResponseWriter, r *http.Request) {
					if text := r.Header.Get("X-Ms-Range"); text != "" {
						r.Header.Set("Range", text)
					}
					w.Header().Set("Last-Modified", "Mon, 02 Jan 2006 15:04:05 GMT")
					handle(w, r, int(count.Add(1)))
				})
				test(t, b, func() int { return int(count.Load()) })
			})
		})
	}
}

func isAzure(r *http.Request) bool { return r.Header.Get("X-Ms-Version") != "" }

func reject(w http.ResponseWriter, status int, code string) {
	w.Header().Set("X-Ms-Error-Code", code)
	w.WriteHeader(status)
	fmt.Fprintf(w, "<Error><Code>%s</Code><Message>rejected</Message></Error>", code)
}

// accept answers an upload. It reports the checksum of stored, unless that is nil.
func accept(w http.ResponseWriter, r *http.Request, stored []byte) {
	if sum := md5.Sum(stored); stored != nil {
		w.Header().Set("ETag", fmt.Sprintf(`"%x"`, sum))
		w.Header().Set("Content-MD5", base64.StdEncoding.EncodeToString(sum[:]))
	}
	if isAzure(r) {
		w.WriteHeader(http.StatusCreated)
	}
}

func send(w http.ResponseWriter, r *http.Request, content string) {
	http.ServeContent(w, r, "", time.Time{}, strings.NewReader(content))
}

// cutWriter sends only the beginning of a body, and then calls cut.
type cutWriter struct {
	http.ResponseWriter
	bytes int
	cut   func()
}

func (w cutWriter) Write(body []byte) (int, error) {
	if len(body) > w.bytes {
		w.ResponseWriter.Write(body[:w.bytes])
		http.NewResponseController(w.ResponseWriter).Flush()
		w.cut()
	}
	return w.ResponseWriter.Write(body)
}

func disconnect() { panic(http.ErrAbortHandler) }

func hang(r *http.Request) {
	io.Copy(io.Discard, r.Body)
	<-r.Context().Done()
	disconnect()
}

func readObject(ctx context.Context, b Bucket) (string, error) {
	body, err := b.Get(ctx, "a")
	if err != nil {
		return "", err
	}
	defer body.Close()
	content, err := io.ReadAll(body)
	return string(content), err
}

func TestADamagedUploadIsRepeatedOrFails(t *testing.T) {
	const sum = "eB5eJF1ptWaXm4bijSPyxw==" // of digits
	for _, damaged := range []int{0, 2, 3} {
		for _, store := range []string{"compares", "Garage", "reports", "ignores"} {
			var stored atomic.Value
			var puts atomic.Int64
			withBothClients(t, fmt.Sprint(store, damaged), func(w http.ResponseWriter, r *http.Request, _ int) {
				if r.Method == http.MethodGet {
					send(w, r, stored.Load().(string))
					return
				}
				body, _ := io.ReadAll(r.Body)
				if int(puts.Add(1)) <= damaged {
					body[3] ^= 1
				}
				stored.Store(string(body))
				switch {
				case r.Header.Get("Content-MD5") != sum: // as with Object Lock
					reject(w, http.StatusBadRequest, "InvalidRequest")
				case store == "compares" && string(body) != digits:
					reject(w, http.StatusBadRequest, map[bool]string{false: "BadDigest", true: "Md5Mismatch"}[isAzure(r)])
				case store == "Garage" && string(body) != digits && !isAzure(r):
					reject(w, http.StatusBadRequest, "InvalidDigest")
				case store == "ignores":
					accept(w, r, nil)
				default:
					accept(w, r, body)
				}
			}, func(t *testing.T, b Bucket, requests func() int) {
				puts.Store(0)
				err := b.Put(t.Context(), "a", []byte(digits))
				if damaged == 3 && !errors.Is(err, errDamagedUpload) || damaged < 3 && (err != nil || stored.Load() != digits) {
					t.Fatalf("got %v and the object %q", err, stored.Load())
				}
				if want := min(damaged+1, 3); store == "compares" && requests() != want {
					t.Fatalf("got %d requests, want %d", requests(), want)
				}
			})
		}
	}
}

func TestDownloadsResume(t *testing.T) {
	for name, handle := range map[string]script{
		"each response breaks": func(w http.ResponseWriter, r *http.Request, _ int) {
			send(cutWriter{w, 1, disconnect}, r, digits)
		},
		"two responses stall": func(w http.ResponseWriter, r *http.Request, number int) {
			if number%3 != 0 {
				w = cutWriter{w, 2, func() { hang(r) }}
			}
			send(w, r, digits)
		},
		"the store ignores ranges": func(w http.ResponseWriter, r *http.Request, number int) {
			if r.Header.Del("Range"); number%2 == 1 {
				w = cutWriter{w, 5, disconnect}
			}
			send(w, r, digits)
		},
		"the response has no length": func(w http.ResponseWriter, _ *http.Request, _ int) {
			http.NewResponseController(w).Flush()
			io.WriteString(w, digits)
		},
		"the store sends two bytes of each range": func(w http.ResponseWriter, r *http.Request, _ int) {
			var from int
			fmt.Sscanf(r.Header.Get("Range"), "bytes=%d", &from)
			r.Header.Set("Range", fmt.Sprintf("bytes=%d-%d", from, from+1))
			send(w, r, digits)
		},
	} {
		withBothClients(t, name, handle, func(t *testing.T, b Bucket, _ func() int) {
			if got, err := readObject(t.Context(), b); err != nil || got != digits {
				t.Fatalf("got %q, %v", got, err)
			}
			part := make([]byte, 5)
			if err := b.ReadAt(t.Context(), "a", part, 3); err != nil || string(part) != "34567" {
				t.Fatalf("got %q, %v", part, err)
			}
			if err := b.ReadAt(t.Context(), "a", part, 7); !errors.Is(err, errTooShort) {
				t.Fatalf("got %v, want %v", err, errTooShort)
			}
		})
	}
}

func TestAnUnreadResponseDoesNotStall(t *testing.T) {
	content := strings.Repeat(digits, 10_000)
	withBothClients(t, "", func(w http.ResponseWriter, r *http.Request, _ int) { send(w, r, content) },
		func(t *testing.T, b Bucket, requests func() int) {
			body, err := b.Get(t.Context(), "a")
			if err != nil {
				t.Fatal(err)
			}
			defer body.Close()
			var got bytes.Buffer
			for ; err == nil; time.Sleep(time.Hour) {
				_, err = io.CopyN(&got, body, 10_000)
			}
			if err != io.EOF || got.String() != content || requests() != 1 {
				t.Fatalf("got %d bytes with %d requests, %v", got.Len(), requests(), err)
			}
		})
}

func TestWrongResponsesToARangeFail(t *testing.T) {
	for _, c := range []struct {
		status      int
		header, got string
	}{
		{206, "bytes 0-2/10", "012"}, {206, "bytes 4-6/10", "456"}, {206, "bytes 3-5/10", "34"}, {206, "bytes 3-5/4", "345"},
		{206, "bytes 3-2/10", ""}, {206, "items 3-5/10", "345"}, {206, "", digits}, {206, "", "34"},
		{200, "bytes 4-6/10", "456"}, {202, "", "345"}, {204, "", ""}, {304, "", ""},
	} {
		withBothClients(t, fmt.Sprint(c), func(w http.ResponseWriter, _ *http.Request, _ int) {
			w.Header().Set("Content-Range", c.header)
			w.WriteHeader(c.status)
			io.WriteString(w, c.got)
		}, func(t *testing.T, b Bucket, _ func() int) {
			if err := b.ReadAt(t.Context(), "a", make([]byte, 3), 3); err == nil || errors.Is(err, fs.ErrNotExist) {
				t.Fatalf("got %v, want an error that does not report a missing object", err)
			}
		})
	}
}

func TestADownloadDoesNotJoinTwoVersions(t *testing.T) {
	for _, second := range [][2]string{{`"2"`, "abcdefghij"}, {`"1"`, "abcdefghijk"}, {`"1"`, "a"}} {
		withBothClients(t, second[1], func(w http.ResponseWriter, r *http.Request, number int) {
			if w.Header().Set("ETag", `"1"`); number == 1 {
				send(cutWriter{w, 4, disconnect}, r, digits)
			}
			if w.Header().Set("ETag", second[0]); len(second[1]) == 1 {
				reject(w, http.StatusRequestedRangeNotSatisfiable, "InvalidRange")
				return
			}
			send(w, r, second[1])
		}, func(t *testing.T, b Bucket, _ func() int) {
			if got, err := readObject(t.Context(), b); got != "0123" || !errors.Is(err, errChanged) {
				t.Fatalf("got %q, %v, want %v", got, err, errChanged)
			}
		})
	}
}

func TestADownloadWithoutProgressFails(t *testing.T) {
	for name, cut := range map[string]func(*http.Request){"breaks": func(*http.Request) { disconnect() }, "stalls": hang} {
		withBothClients(t, name, func(w http.ResponseWriter, r *http.Request, _ int) {
			send(cutWriter{w, 0, func() { cut(r) }}, r, digits)
		}, func(t *testing.T, b Bucket, requests func() int) {
			_, err := readObject(t.Context(), b)
			if err == nil || errors.Is(err, errStalled) != (name == "stalls") || requests() != 3 {
				t.Fatalf("got %v after %d requests", err, requests())
			}
		})
	}
}

func TestASilentStoreEndsEachCall(t *testing.T) {
	withBothClients(t, "", func(_ http.ResponseWriter, r *http.Request, _ int) { hang(r) },
		func(t *testing.T, b Bucket, requests func() int) {
			ctx := t.Context()
			_, getErr := b.Get(ctx, "a")
			_, listErr := b.List(ctx)
			errs := []error{getErr, listErr, b.Put(ctx, "a", []byte(digits)), b.Delete(ctx, "a"), b.Walk(ctx, "a", nil)}
			if slices.ContainsFunc(errs, func(err error) bool { return !errors.Is(err, errStalled) }) || requests() != 15 {
				t.Fatalf("got %v after %d requests", errs, requests())
			}
		})
}

func TestAnUploadSurvivesTwoStallsAndASlowLink(t *testing.T) {
	content := bytes.Repeat([]byte(digits), 50_000)
	var thirdAt atomic.Int64
	withBothClients(t, "", func(w http.ResponseWriter, r *http.Request, number int) {
		if number < 3 {
			hang(r)
		}
		thirdAt.Store(time.Now().Unix())
		var stored bytes.Buffer
		for err := error(nil); err == nil; time.Sleep(10 * time.Second) {
			_, err = io.CopyN(&stored, r.Body, 32<<10)
		}
		accept(w, r, stored.Bytes())
	}, func(t *testing.T, b Bucket, requests func() int) {
		began := time.Now().Unix()
		if err := b.Put(t.Context(), "a", content); err != nil || requests() != 3 {
			t.Fatalf("got %v after %d requests", err, requests())
		}
		if waited := thirdAt.Load() - began; waited >= 60 {
			t.Fatalf("the third request began after %d s of the fake clock, and a node waits for 60 s", waited)
		}
	})
}

func TestAStalledComparisonDoesNotEndABackup(t *testing.T) {
	withBothClients(t, "", func(w http.ResponseWriter, r *http.Request, number int) {
		if number != 2 {
			hang(r)
		}
		io.Copy(io.Discard, r.Body)
		accept(w, r, nil)
	}, func(t *testing.T, b Bucket, _ func() int) {
		began := time.Now()
		if err := b.Put(t.Context(), "a", []byte(digits)); err != nil || time.Since(began) >= time.Minute {
			t.Fatalf("got %v after %v of the fake clock, and a node waits for a minute", err, time.Since(began))
		}
	})
}

func TestAnObjectInColdStorageHasItsOwnError(t *testing.T) {
	withBothClients(t, "", func(w http.ResponseWriter, r *http.Request, _ int) {
		if isAzure(r) {
			reject(w, http.StatusConflict, "BlobArchived")
		} else {
			reject(w, http.StatusForbidden, "InvalidObjectState")
		}
	}, func(t *testing.T, b Bucket, _ func() int) {
		if _, err := b.Get(t.Context(), "a"); !errors.Is(err, coldstorage.ErrUnreadable) {
			t.Fatalf("got %v", err)
		}
	})
}

func TestAMissingBucketIsNoMissingObject(t *testing.T) {
	withBothClients(t, "", func(w http.ResponseWriter, _ *http.Request, _ int) { reject(w, http.StatusNotFound, "NoSuchBucket") },
		func(t *testing.T, b Bucket, _ func() int) {
			_, err := b.Get(t.Context(), "a")
			if err == nil || errors.Is(err, fs.ErrNotExist) || !strings.Contains(err.Error(), "NoSuchBucket") {
				t.Fatalf("got %v", err)
			}
		})
}

func TestWrongListingsFail(t *testing.T) {
	for want, pages := range map[string][2]string{
		"list of objects": {"<html><body>Sign in</body></html>", "<html><body>Sign in</body></html>"},
		"for the prefix": {"<ListBucketResult><Contents><Key>other</Key></Contents></ListBucketResult>",
			"<EnumerationResults><Blobs><Blob><Name>other</Name></Blob></Blobs></EnumerationResults>"},
		"repeats a page": {"<ListBucketResult><IsTruncated>true</IsTruncated><NextContinuationToken>1" +
			"</NextContinuationToken></ListBucketResult>",
			"<EnumerationResults><Blobs/><NextMarker>1</NextMarker></EnumerationResults>"},
	} {
		withBothClients(t, want, func(w http.ResponseWriter, r *http.Request, _ int) {
			io.WriteString(w, map[bool]string{false: pages[0], true: pages[1]}[isAzure(r)])
		}, func(t *testing.T, b Bucket, _ func() int) {
			if err := b.Walk(t.Context(), "a", nil); err == nil || !strings.Contains(err.Error(), want) {
				t.Fatalf("got %v, want %q", err, want)
			}
			ctx, cancel := context.WithCancel(t.Context())
			cancel()
			if _, err := b.List(ctx); !errors.Is(err, context.Canceled) {
				t.Fatalf("got %v for a cancelled listing", err)
			}
		})
	}
}

func TestAListingWithACycleFails(t *testing.T) {
	withBothClients(t, "cycle", func(w http.ResponseWriter, r *http.Request, number int) {
		page := "<ListBucketResult><IsTruncated>true</IsTruncated><NextContinuationToken>%d" +
			"</NextContinuationToken></ListBucketResult>"
		if isAzure(r) {
			page = "<EnumerationResults><Blobs/><NextMarker>%d</NextMarker></EnumerationResults>"
		}
		fmt.Fprintf(w, page, number%2)
	}, func(t *testing.T, b Bucket, _ func() int) {
		if _, err := b.List(t.Context()); err == nil || !strings.Contains(err.Error(), "repeats a page") {
			t.Fatalf("got %v", err)
		}
	})
}

func TestAnUploadThatIsNotStoredIsRepeatedOrFails(t *testing.T) {
	for name, lose := range map[string]func(http.ResponseWriter, *http.Request){
		"error with status 200": func(w http.ResponseWriter, _ *http.Request) { reject(w, http.StatusOK, "InternalError") },
		"page of a proxy":       func(w http.ResponseWriter, _ *http.Request) { io.WriteString(w, "<HTML>Sign in</HTML>") },
		"no object":             func(w http.ResponseWriter, r *http.Request) { accept(w, r, nil) },
	} {
		for _, lost := range []int64{2, 100} {
			var puts atomic.Int64
			withBothClients(t, fmt.Sprint(name, lost), func(w http.ResponseWriter, r *http.Request, _ int) {
				body, _ := io.ReadAll(r.Body)
				switch {
				case r.Method == http.MethodGet && name == "no object":
					reject(w, http.StatusNotFound, map[bool]string{false: "NoSuchKey", true: "BlobNotFound"}[isAzure(r)])
				case r.Method == http.MethodGet:
					reject(w, http.StatusForbidden, "AccessDenied")
				case puts.Add(1) <= lost:
					lose(w, r)
				default:
					accept(w, r, body)
				}
			}, func(t *testing.T, b Bucket, _ func() int) {
				puts.Store(0)
				if err := b.Put(t.Context(), "a", []byte(digits)); (err == nil) != (lost == 2) || puts.Load() < 3 {
					t.Fatalf("got %v after %d uploads", err, puts.Load())
				}
			})
		}
	}
}

func TestAnErrorWithStatus200IsNoObject(t *testing.T) {
	const page = "<html>an object</html>"
	withBothClients(t, "", func(w http.ResponseWriter, r *http.Request, number int) {
		if number == 2 {
			send(w, r, page)
			return
		}
		w.Header().Del("Last-Modified")
		reject(w, http.StatusOK, "InternalError")
	}, func(t *testing.T, b Bucket, _ func() int) {
		if got, err := readObject(t.Context(), b); err != nil || got != page {
			t.Fatalf("got %q, %v, want %q", got, err, page)
		}
		if got, err := readObject(t.Context(), b); !strings.Contains(fmt.Sprint(err), "InternalError") {
			t.Fatalf("got %q, %v, want the error of the store", got, err)
		}
	})
}

func TestAPageWithStatus200IsNotPrinted(t *testing.T) {
	withBothClients(t, "", func(w http.ResponseWriter, _ *http.Request, _ int) {
		w.Header().Del("Last-Modified")
		io.WriteString(w, "<html>MARKED</html>")
	}, func(t *testing.T, b Bucket, _ func() int) {
		if _, err := b.Get(t.Context(), "a"); !strings.HasSuffix(fmt.Sprint(err), "returned "+statusErrorPage) ||
			strings.Contains(err.Error(), "MARKED") {
			t.Fatalf("got %v", err)
		}
	})
}

func TestErrorsOfAProxyAreShortAndHaveNoToken(t *testing.T) {
	setUpAWS(t, "AWS_ACCESS_KEY_ID=id AWS_SECRET_ACCESS_KEY=key AWS_SESSION_TOKEN=MARKED", "", "")
	for body, want := range map[string]string{
		"":                             "the object store returned 400 Bad Request",
		"<html>\nMARKED\n</html>":      "the object store returned 400 Bad Request",
		strings.Repeat("MARKED ", 200): "the object store returned 400 Bad Request",
		"wrong token MARKED\n":         "the object store returned 400 Bad Request: wrong token xxxxx",
		"<Error><Code>Bad</Code><Message>wrong token MARKED</Message></Error>": "wrong token xxxxx (Bad)",
	} {
		b := openInMemory(t, testLocation, func(w http.ResponseWriter, _ *http.Request) {
			w.WriteHeader(http.StatusBadRequest)
			io.WriteString(w, body)
		})
		if _, err := b.Get(t.Context(), "a"); fmt.Sprint(err) != want {
			t.Fatalf("got %v, want %s", err, want)
		}
	}
}
