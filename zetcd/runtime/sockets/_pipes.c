/* Exposes pipes.c as a Python class. The methods are documented in the `Pipes` class in pipes.py. */

#include <Python.h>
#include <errno.h>

#include "pipes.h"

typedef struct {
    PyObject_HEAD
    /* NULL once the pipes have been closed. */
    pipes_t *pipes;
} object_t;

static PyObject *raise_errno(void) { return errno == ENOMEM ? PyErr_NoMemory() : PyErr_SetFromErrno(PyExc_OSError); }

static pipes_t *pipes_of(PyObject *self) {
    pipes_t *pipes = ((object_t *)self)->pipes;
    if (pipes == nullptr) PyErr_SetString(PyExc_ValueError, "the pipes are closed");
    return pipes;
}

static PyObject *object_new(PyTypeObject *type, PyObject *arguments, PyObject *) {
    PyObject *path;
    Py_ssize_t messages_max;
    if (!PyArg_ParseTuple(arguments, "O&n", PyUnicode_FSConverter, &path, &messages_max)) return nullptr;
    object_t *self = nullptr;
    if (messages_max < 1)
        PyErr_Format(PyExc_ValueError, "messages_max is %zd, but must be at least 1", messages_max);
    else
        self = (object_t *)type->tp_alloc(type, 0);
    if (self != nullptr && !(self->pipes = pipes_open(PyBytes_AS_STRING(path), (size_t)messages_max))) {
        PyErr_SetFromErrnoWithFilename(PyExc_OSError, PyBytes_AS_STRING(path));
        Py_CLEAR(self);
    }
    Py_DECREF(path);
    return (PyObject *)self;
}

static void close_pipes(PyObject *self, int linger_ms) {
    pipes_t *pipes = ((object_t *)self)->pipes;
    ((object_t *)self)->pipes = nullptr;
    if (pipes == nullptr) return;
    Py_BEGIN_ALLOW_THREADS
    pipes_close(pipes, linger_ms);
    Py_END_ALLOW_THREADS
}

static void object_free(PyObject *self) {
    close_pipes(self, 0);
    Py_TYPE(self)->tp_free(self);
}

static PyObject *get_inbox(PyObject *self, void *) {
    const pipes_t *pipes = pipes_of(self);
    return pipes ? PyLong_FromLong(pipes_descriptor(pipes)) : nullptr;
}

static PyObject *call_connect(PyObject *self, PyObject *arguments) {
    PyObject *path, *result = nullptr;
    if (!PyArg_ParseTuple(arguments, "O&", PyUnicode_FSConverter, &path)) return nullptr;
    pipes_t *pipes = pipes_of(self);
    if (pipes != nullptr) {
        int number = pipes_connect(pipes, PyBytes_AS_STRING(path));
        result = number < 0 ? raise_errno() : PyLong_FromLong(number);
    }
    Py_DECREF(path);
    return result;
}

static PyObject *call_reconnect(PyObject *self, PyObject *arguments) {
    int number;
    pipes_t *pipes;
    if (!PyArg_ParseTuple(arguments, "i", &number) || !(pipes = pipes_of(self))) return nullptr;
    if (pipes_reconnect(pipes, number) < 0) return raise_errno();
    Py_RETURN_NONE;
}

static struct iovec part_of(PyObject *bytes) {
    return (struct iovec){PyBytes_AS_STRING(bytes), (size_t)PyBytes_GET_SIZE(bytes)};
}

static PyObject *call_send(PyObject *self, PyObject *arguments) {
    int number;
    PyObject *head, *body;
    pipes_t *pipes;
    if (!PyArg_ParseTuple(arguments, "iSS", &number, &head, &body) || !(pipes = pipes_of(self))) return nullptr;
    int result = pipes_send(pipes, number, part_of(head), part_of(body));
    return result < 0 ? raise_errno() : PyBool_FromLong(result);
}

static PyObject *call_receive(PyObject *self, PyObject *arguments) {
    Py_ssize_t limit;
    pipes_t *pipes;
    frames_t messages = {};
    if (!PyArg_ParseTuple(arguments, "n", &limit) || !(pipes = pipes_of(self))) return nullptr;
    if (pipes_receive(pipes, limit < 0 ? 0 : (size_t)limit, &messages) < 0) return raise_errno();
    PyObject *list = PyList_New((Py_ssize_t)messages.count);
    for (Py_ssize_t at = 0; list != nullptr && messages.count > 0; at++) {
        frame_t *frame = frames_take(&messages);
        PyObject *bytes = PyBytes_FromStringAndSize((const char *)frame->bytes, (Py_ssize_t)frame->size);
        free(frame);
        if (bytes == nullptr)
            Py_CLEAR(list);
        else
            PyList_SET_ITEM(list, at, bytes);
    }
    frames_clear(&messages);
    return list;
}

static PyObject *call_close(PyObject *self, PyObject *arguments) {
    int linger_ms;
    if (!PyArg_ParseTuple(arguments, "i", &linger_ms)) return nullptr;
    close_pipes(self, linger_ms);
    Py_RETURN_NONE;
}

static PyMethodDef methods[] = {
    {"connect", call_connect, METH_VARARGS, nullptr}, {"reconnect", call_reconnect, METH_VARARGS, nullptr},
    {"send", call_send, METH_VARARGS, nullptr},       {"receive", call_receive, METH_VARARGS, nullptr},
    {"close", call_close, METH_VARARGS, nullptr},     {},
};

static PyGetSetDef attributes[] = {{"inbox", get_inbox, nullptr, nullptr, nullptr}, {}};

static PyTypeObject type = {
    PyVarObject_HEAD_INIT(nullptr, 0).tp_name = "zetcd.runtime.sockets._pipes.DirectPipes",
    .tp_basicsize = sizeof(object_t),
    .tp_flags = Py_TPFLAGS_DEFAULT,
    .tp_new = object_new,
    .tp_dealloc = object_free,
    .tp_methods = methods,
    .tp_getset = attributes,
};

static PyModuleDef definition = {PyModuleDef_HEAD_INIT, .m_name = "_pipes", .m_size = -1};

PyMODINIT_FUNC PyInit__pipes(void) {
    PyObject *module = PyModule_Create(&definition);
    if (module != nullptr && PyModule_AddType(module, &type) < 0) Py_CLEAR(module);
    return module;
}
