/* Calls libzmq directly for the socket operations in each event loop iteration. The functions are documented in
 * pyzmq_calls.py.
 *
 * The libzmq symbols are resolved from the library that pyzmq has already loaded, so this module shares sockets with
 * pyzmq and builds without ZeroMQ headers. The constants below are part of the stable libzmq 4 ABI.
 */

#include <Python.h>
#include <dlfcn.h>
#include <errno.h>
#include <poll.h>
#include <string.h>

enum { ZMQ_DONTWAIT = 1, ZMQ_SNDMORE = 2, ZMQ_FD = 14, ZMQ_EVENTS = 15, ZMQ_POLLIN = 1, ZMQ_SRCFD = 2 };
enum { PARTS_MAX = 3, SOCKETS_MAX = 16, NO_KIND = -1 };

typedef union {
    unsigned char bytes[64];
    void *alignment;
} zmq_msg_t;

static struct {
    int (*getsockopt)(void *, int, void *, size_t *);
    int (*msg_init)(zmq_msg_t *);
    int (*msg_init_size)(zmq_msg_t *, size_t);
    int (*msg_close)(zmq_msg_t *);
    void *(*msg_data)(zmq_msg_t *);
    size_t (*msg_size)(const zmq_msg_t *);
    int (*msg_more)(const zmq_msg_t *);
    int (*msg_get)(const zmq_msg_t *, int);
    const char *(*msg_gets)(const zmq_msg_t *, const char *);
    int (*msg_recv)(zmq_msg_t *, void *, int);
    int (*msg_send)(zmq_msg_t *, void *, int);
} zmq;

static PyObject *socket_type, *error_type, *underlying;

/* On failure, functions that return an int set a Python exception and return -1. */

static int raise_error(int number) {
    PyObject *error = PyObject_CallFunction(error_type, "i", number);
    if (error != nullptr) {
        PyErr_SetObject(error_type, error);
        Py_DECREF(error);
    }
    return -1;
}

/* Looks up the socket's handle on every call, so that a closed socket yields NULL and is rejected by libzmq. */
static int handle_of(PyObject *socket, void **handle) {
    if (!PyObject_TypeCheck(socket, (PyTypeObject *)socket_type)) {
        PyErr_Format(PyExc_TypeError, "%R is not a ZeroMQ socket", socket);
        return -1;
    }
    PyObject *address = PyObject_GenericGetAttr(socket, underlying);
    if (address == nullptr) return -1;
    *handle = PyLong_AsVoidPtr(address);
    Py_DECREF(address);
    return PyErr_Occurred() ? -1 : 0;
}

static int option_of(void *handle, int option) {
    int value;
    size_t size = sizeof value;
    while (zmq.getsockopt(handle, option, &value, &size) < 0)
        if (errno != EINTR) return raise_error(errno);
    return value;
}

/* --- receiving ---------------------------------------------------------------------------------------------- */

/* Appends an item to a list, stealing the reference. The item may be NULL if creating it failed. */
static int append_new(PyObject *list, PyObject *item) {
    if (item == nullptr) return -1;
    int result = PyList_Append(list, item);
    Py_DECREF(item);
    return result;
}

/* Appends the file descriptor and peer address of the connection that a frame arrived on. */
static int append_origin(PyObject *parts, const zmq_msg_t *frame) {
    const char *address = zmq.msg_gets(frame, "Peer-Address");
    if (append_new(parts, PyBytes_FromFormat("%d", zmq.msg_get(frame, ZMQ_SRCFD))) < 0) return -1;
    return append_new(parts, PyBytes_FromString(address ? address : ""));
}

/*
 * Reads one message and appends it to the list. Returns 1, or 0 if no message is available. libzmq delivers all frames
 * of a message atomically.
 */
static int read_message(void *handle, zmq_msg_t *frame, PyObject *messages, int kind) {
    PyObject *parts = nullptr; /* belongs to messages */
    do {
        while (zmq.msg_recv(frame, handle, ZMQ_DONTWAIT) < 0) {
            if (errno == EAGAIN && parts == nullptr) return 0;
            if (errno != EINTR) return raise_error(errno);
        }
        if (parts == nullptr && append_new(messages, parts = PyList_New(0)) < 0) return -1;
        if (PyList_GET_SIZE(parts) < PARTS_MAX) {
            Py_ssize_t size = (Py_ssize_t)zmq.msg_size(frame);
            if (append_new(parts, PyBytes_FromStringAndSize(zmq.msg_data(frame), size)) < 0) return -1;
        }
    } while (zmq.msg_more(frame));
    if (kind != NO_KIND && PyList_GET_SIZE(parts) == 2 && zmq.msg_size(frame) > 2 &&
        ((unsigned char *)zmq.msg_data(frame))[2] == kind && append_origin(parts, frame) < 0)
        return -1;
    return 1;
}

static PyObject *read_messages(void *handle, Py_ssize_t limit, int kind) {
    PyObject *messages = PyList_New(0);
    if (messages == nullptr || limit <= 0) return messages;
    zmq_msg_t frame;
    zmq.msg_init(&frame);
    int result = 1;
    while (result > 0 && PyList_GET_SIZE(messages) < limit) result = read_message(handle, &frame, messages, kind);
    zmq.msg_close(&frame);
    if (result < 0) Py_CLEAR(messages);
    return messages;
}

static PyObject *call_receive(PyObject *, PyObject *arguments) {
    PyObject *socket;
    Py_ssize_t limit;
    void *handle;
    if (!PyArg_ParseTuple(arguments, "On", &socket, &limit) || handle_of(socket, &handle) < 0) return nullptr;
    return read_messages(handle, limit, NO_KIND);
}

static PyObject *call_receive_routed(PyObject *, PyObject *arguments) {
    PyObject *socket;
    Py_ssize_t limit;
    int kind;
    void *handle;
    if (!PyArg_ParseTuple(arguments, "Oni", &socket, &limit, &kind) || handle_of(socket, &handle) < 0) return nullptr;
    return read_messages(handle, limit, kind);
}

/* --- waiting ------------------------------------------------------------------------------------------------ */

typedef struct {
    int count;
    int has_input;
    struct pollfd descriptors[SOCKETS_MAX];
} watched_t;

/*
 * A ZeroMQ descriptor only signals when a message arrives on an empty socket, so check for pending input first unless
 * the socket is known to be empty.
 */
static int descriptor_of(watched_t *watched, PyObject *socket, int is_empty) {
    void *handle;
    if (PyLong_Check(socket)) return PyObject_AsFileDescriptor(socket);
    if (handle_of(socket, &handle) < 0) return -1;
    int events = is_empty ? 0 : option_of(handle, ZMQ_EVENTS);
    if (events < 0) return -1;
    watched->has_input |= events & ZMQ_POLLIN;
    return option_of(handle, ZMQ_FD);
}

static int watch(watched_t *watched, PyObject *sockets, int are_empty) {
    for (Py_ssize_t at = 0; at < PyList_GET_SIZE(sockets); at++) {
        if (watched->count == SOCKETS_MAX) {
            PyErr_Format(PyExc_ValueError, "a wait takes %d sockets at most", SOCKETS_MAX);
            return -1;
        }
        int descriptor = descriptor_of(watched, PyList_GET_ITEM(sockets, at), are_empty);
        if (descriptor < 0) return -1;
        watched->descriptors[watched->count++] = (struct pollfd){.fd = descriptor, .events = POLLIN};
    }
    return 0;
}

static int sleep_on(watched_t *watched, int milliseconds) {
    int result;
    Py_BEGIN_ALLOW_THREADS
    result = poll(watched->descriptors, (nfds_t)watched->count, watched->has_input ? 0 : milliseconds);
    Py_END_ALLOW_THREADS
    if (result >= 0) return 0;
    return errno == EINTR ? PyErr_CheckSignals() : raise_error(errno);
}

static PyObject *call_wait(PyObject *, PyObject *arguments) {
    PyObject *inlets, *others;
    Py_ssize_t limit;
    int milliseconds, are_empty;
    watched_t watched = {};
    if (!PyArg_ParseTuple(arguments, "O!O!nip", &PyList_Type, &inlets, &PyList_Type, &others, &limit,
                          &milliseconds, &are_empty) ||
        watch(&watched, inlets, are_empty) < 0 || watch(&watched, others, 0) < 0 ||
        sleep_on(&watched, milliseconds) < 0)
        return nullptr;
    PyObject *read = PyList_New(0);
    for (int at = 0; read != nullptr && at < watched.count && at < PyList_GET_SIZE(inlets); at++) {
        void *handle;
        int is_due = !are_empty || watched.descriptors[at].revents != 0;
        if (handle_of(PyList_GET_ITEM(inlets, at), &handle) < 0 ||
            append_new(read, read_messages(handle, is_due ? limit : 0, NO_KIND)) < 0)
            Py_CLEAR(read);
    }
    return read;
}

/* --- sending ------------------------------------------------------------------------------------------------ */

/* Sends head and body as a single frame; body may be NULL. Returns 1 on success, or 0 if sending would block. */
static int send_frame(void *handle, PyObject *head, PyObject *body, int flags) {
    size_t head_size = (size_t)PyBytes_GET_SIZE(head), body_size = body ? (size_t)PyBytes_GET_SIZE(body) : 0;
    zmq_msg_t frame;
    if (zmq.msg_init_size(&frame, head_size + body_size) < 0) return raise_error(errno);
    char *data = zmq.msg_data(&frame);
    memcpy(data, PyBytes_AS_STRING(head), head_size);
    if (body) memcpy(data + head_size, PyBytes_AS_STRING(body), body_size);
    while (zmq.msg_send(&frame, handle, flags | ZMQ_DONTWAIT) < 0) {
        int number = errno;
        if (number == EINTR) continue;
        zmq.msg_close(&frame);
        return number == EAGAIN ? 0 : raise_error(number);
    }
    return 1;
}

static PyObject *call_send(PyObject *, PyObject *arguments) {
    PyObject *socket, *head, *body;
    void *handle;
    if (!PyArg_ParseTuple(arguments, "OSS", &socket, &head, &body) || handle_of(socket, &handle) < 0) return nullptr;
    int result = send_frame(handle, head, body, 0);
    return result < 0 ? nullptr : PyBool_FromLong(result);
}

static PyObject *call_send_routed(PyObject *, PyObject *arguments) {
    PyObject *socket, *routing_id, *frame;
    void *handle;
    if (!PyArg_ParseTuple(arguments, "OSS", &socket, &routing_id, &frame) || handle_of(socket, &handle) < 0)
        return nullptr;
    int result = send_frame(handle, routing_id, nullptr, ZMQ_SNDMORE);
    if (result > 0) result = send_frame(handle, frame, nullptr, 0);
    return result < 0 ? nullptr : PyBool_FromLong(result);
}

/* --- loading ------------------------------------------------------------------------------------------------ */

static PyObject *imported(const char *module_name, const char *name) {
    PyObject *module = PyImport_ImportModule(module_name);
    if (module == nullptr) return nullptr;
    PyObject *found = PyObject_GetAttrString(module, name);
    Py_DECREF(module);
    return found;
}

#define FOUND(name) ((*(void **)&zmq.name = dlsym(library, "zmq_" #name)) != nullptr)

static int find_libzmq(void) {
    PyObject *file = imported("zmq.backend.cython._zmq", "__file__");
    if (file == nullptr) return -1;
    PyObject *path = PyUnicode_EncodeFSDefault(file);
    Py_DECREF(file);
    if (path == nullptr) return -1;
    void *library = dlopen(PyBytes_AS_STRING(path), RTLD_LAZY | RTLD_NOLOAD);
    Py_DECREF(path);
    if (library && FOUND(getsockopt) && FOUND(msg_init) && FOUND(msg_init_size) && FOUND(msg_close) &&
        FOUND(msg_data) && FOUND(msg_size) && FOUND(msg_more) && FOUND(msg_recv) && FOUND(msg_send) &&
        FOUND(msg_get) && FOUND(msg_gets))
        return 0;
    PyErr_SetString(PyExc_ImportError, "pyzmq does not show the functions of its libzmq");
    return -1;
}

static PyMethodDef methods[] = {
    {"receive", call_receive, METH_VARARGS, nullptr},
    {"receive_routed", call_receive_routed, METH_VARARGS, nullptr},
    {"wait", call_wait, METH_VARARGS, nullptr},
    {"send", call_send, METH_VARARGS, nullptr},
    {"send_routed", call_send_routed, METH_VARARGS, nullptr},
    {},
};

static PyModuleDef definition = {PyModuleDef_HEAD_INIT, .m_name = "_libzmq", .m_size = -1, .m_methods = methods};

PyMODINIT_FUNC PyInit__libzmq(void) {
    if (find_libzmq() < 0 || !(socket_type = imported("zmq.backend.cython._zmq", "Socket")) ||
        !(error_type = imported("zmq", "ZMQError")) || !(underlying = PyUnicode_InternFromString("underlying")))
        return nullptr;
    return PyModule_Create(&definition);
}
