// Command gcs-server speaks Google Cloud Storage's protocol on the loopback, with the empty bucket that -bucket names, and keeps objects in memory.
//
// fake-gcs-server does the work. What it lacks of the XML API is here: uploads, whole and in parts.
package main

import (
	"bytes"
	"crypto/md5"
	"encoding/hex"
	"encoding/xml"
	"flag"
	"fmt"
	"log"
	"net/http"
	"strconv"
	"strings"
	"sync"

	"github.com/fsouza/fake-gcs-server/fakestorage"
)

func main() {
	port := flag.Int("port", 0, "port to listen at")
	bucket := flag.String("bucket", "", "name of the bucket")
	flag.Parse()
	address := fmt.Sprintf("127.0.0.1:%d", *port)
	server, err := fakestorage.NewServerWithOptions(fakestorage.Options{NoListener: true, Scheme: "http", PublicHost: address, ExternalURL: "http://" + address})
	if err != nil {
		log.Fatal(err)
	}
	server.CreateBucketWithOpts(fakestorage.CreateBucketOpts{Name: *bucket})
	log.Fatal(http.ListenAndServe(address, &uploads{server: server, others: server.HTTPHandler(), parts: map[string]map[int][]byte{}}))
}

// uploads takes objects, and hands all else on.
type uploads struct {
	server *fakestorage.Server
	others http.Handler

	mutex sync.Mutex
	last  int
	// What has come of each upload in parts.
	parts map[string]map[int][]byte
}

type completed struct {
	Parts []struct {
		PartNumber int
		ETag       string
	} `xml:"Part"`
}

func (u *uploads) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	query := r.URL.Query()
	id := query.Get("uploadId")
	isPut := r.Method == http.MethodPut && !strings.HasPrefix(r.URL.Path, "/storage/")
	if !query.Has("uploads") && id == "" && !isPut {
		u.others.ServeHTTP(w, r)
		return
	}
	var body bytes.Buffer
	if _, err := body.ReadFrom(r.Body); err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}
	bucket, name, _ := strings.Cut(strings.TrimPrefix(r.URL.Path, "/"), "/")
	u.mutex.Lock()
	defer u.mutex.Unlock()
	if id == "" && isPut {
		// Zero stands for an object that is not there.
		if wanted := r.Header.Get("x-goog-if-generation-match"); wanted != "" && wanted != u.generation(bucket, name) {
			http.Error(w, "<Error><Code>PreconditionFailed</Code></Error>", http.StatusPreconditionFailed)
			return
		}
		u.store(w, bucket, name, body.Bytes())
		return
	}
	if query.Has("uploads") {
		u.last++
		id = strconv.Itoa(u.last)
		u.parts[id] = map[int][]byte{}
		fmt.Fprintf(w, "<InitiateMultipartUploadResult><UploadId>%s</UploadId></InitiateMultipartUploadResult>", id)
		return
	}
	upload, known := u.parts[id]
	if !known {
		http.Error(w, "<Error><Code>NoSuchUpload</Code></Error>", http.StatusNotFound)
		return
	}
	switch r.Method {
	case http.MethodPut:
		number, err := strconv.Atoi(query.Get("partNumber"))
		if err != nil || number < 1 || number > 10000 {
			http.Error(w, "<Error><Code>InvalidArgument</Code></Error>", http.StatusBadRequest)
			return
		}
		upload[number] = body.Bytes()
		w.Header().Set("ETag", etag(body.Bytes()))
	case http.MethodPost:
		whole, err := join(upload, body.Bytes())
		if err != nil {
			http.Error(w, "<Error><Code>InvalidPart</Code><Message>"+err.Error()+"</Message></Error>", http.StatusBadRequest)
			return
		}
		u.store(w, bucket, name, whole)
		delete(u.parts, id)
		fmt.Fprintf(w, "<CompleteMultipartUploadResult><ETag>%s</ETag></CompleteMultipartUploadResult>", etag(whole))
	case http.MethodDelete:
		delete(u.parts, id)
		w.WriteHeader(http.StatusNoContent)
	default:
		http.Error(w, "<Error><Code>MethodNotAllowed</Code></Error>", http.StatusMethodNotAllowed)
	}
}

func (u *uploads) generation(bucket, name string) string {
	object, err := u.server.GetObject(bucket, name)
	if err != nil {
		return "0"
	}
	return strconv.FormatInt(object.Generation, 10)
}

func (u *uploads) store(w http.ResponseWriter, bucket, name string, content []byte) {
	u.server.CreateObject(fakestorage.Object{ObjectAttrs: fakestorage.ObjectAttrs{BucketName: bucket, Name: name}, Content: content})
	w.Header().Set("ETag", etag(content))
	w.Header().Set("x-goog-generation", u.generation(bucket, name))
}

// join puts together the parts that the client names.
func join(upload map[int][]byte, request []byte) ([]byte, error) {
	var wanted completed
	if err := xml.Unmarshal(request, &wanted); err != nil {
		return nil, err
	}
	var whole []byte
	for at, part := range wanted.Parts {
		content, known := upload[part.PartNumber]
		if !known || etag(content) != part.ETag {
			return nil, fmt.Errorf("part %d is not what was uploaded", part.PartNumber)
		}
		if at > 0 && part.PartNumber <= wanted.Parts[at-1].PartNumber {
			return nil, fmt.Errorf("part %d is out of order", part.PartNumber)
		}
		whole = append(whole, content...)
	}
	return whole, nil
}

func etag(content []byte) string {
	sum := md5.Sum(content)
	return `"` + hex.EncodeToString(sum[:]) + `"`
}
