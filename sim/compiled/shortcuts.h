/* Inline caches for the calls that mypyc's code makes into Python most often. The build includes
   this file after mypyc's headers in the C file of each module.

   Each call site remembers the first value or type that it sees. This is valid because compiled
   modules never rebind a global name after import, and named tuple classes never change.

   The shortcuts depend on the layout of tuples, so they are off for Pythons not yet tested. */

#pragma once

/* A module's top level is a sixth of its code, and optimising it would only slow the build. */
#define RUNS_ONCE __attribute__((optimize("O0")))

#if defined(Py_GIL_DISABLED) || PY_VERSION_HEX >= 0x030F0000
#define module_global(globals, name) CPyDict_GetItem(globals, name)
#else

#define module_global(globals, name) ({ \
    static PyObject *known; \
    if (unlikely(known == NULL)) known = CPyDict_GetItem(globals, name); \
    Py_XNewRef(known); \
})

/* Return the fields of a NamedTuple class (borrowed); NULL for other classes and subclasses. */
static __attribute__((noinline, unused)) PyObject *fields_of(PyTypeObject *type)
{
    if (type->tp_base != &PyTuple_Type || !PyType_HasFeature(type, Py_TPFLAGS_HEAPTYPE)) return NULL;
    if (PyDict_GetItemString(type->tp_dict, "_field_defaults") == NULL) return NULL;
    PyObject *fields = PyDict_GetItemString(type->tp_dict, "_fields");
    return fields != NULL && PyTuple_CheckExact(fields) ? fields : NULL;
}

typedef struct {
    PyTypeObject *type;
    Py_ssize_t number;  /* index of the field read, or count of fields; -1 if not a named tuple */
} Met;

/* Only the first class is remembered: inspecting a class costs more than the ordinary call. */
static __attribute__((noinline, unused)) void meet(Met *met, PyTypeObject *type, PyObject *name)
{
    PyObject *fields = fields_of(type);
    met->type = (PyTypeObject *)Py_NewRef(type);
    met->number = fields != NULL && name == NULL ? PyTuple_GET_SIZE(fields) : -1;
    for (Py_ssize_t i = 0; fields != NULL && name != NULL && i < PyTuple_GET_SIZE(fields); i++) {
        if (PyUnicode_Compare(PyTuple_GET_ITEM(fields, i), name) == 0) met->number = i;
    }
}

static inline PyObject *field(Met *met, PyObject *value, PyObject *name)
{
    if (unlikely(met->type == NULL)) meet(met, Py_TYPE(value), name);
    if (Py_TYPE(value) == met->type && met->number >= 0 && met->number < Py_SIZE(value)) {
        return Py_NewRef(PyTuple_GET_ITEM(value, met->number));
    }
    return PyObject_GetAttr(value, name);
}

static __attribute__((noinline, unused)) PyObject *
named_tuple(PyTypeObject *type, PyObject *const *items, Py_ssize_t count)
{
    PyObject *made = type->tp_alloc(type, count);
    if (made == NULL) return NULL;
#if PY_VERSION_HEX >= 0x030E0000
    /* Since 3.14 a tuple caches its hash. The allocator leaves 0 there; -1 means "not computed". */
    ((PyTupleObject *)made)->ob_hash = -1;
#endif
    for (Py_ssize_t i = 0; i < count; i++) PyTuple_SET_ITEM(made, i, Py_NewRef(items[i]));
    return made;
}

/* A named tuple is made without its `__new__`, which is interpreted. */
static __attribute__((noinline, unused)) PyObject *
call(Met *met, PyObject *callable, PyObject *const *arguments, size_t count, PyObject *keywords)
{
    if (met->type == NULL && PyType_Check(callable)) meet(met, (PyTypeObject *)callable, NULL);
    if (callable == (PyObject *)met->type && count == (size_t)met->number && keywords == NULL) {
        return named_tuple(met->type, arguments, met->number);
    }
    return PyObject_Vectorcall(callable, arguments, count, keywords);
}

static inline PyObject *list_item(PyObject *list, CPyTagged index)
{
    size_t place = index >> 1;
    if (unlikely(index & 1 || place >= (size_t)Py_SIZE(list))) return CPyList_GetItem(list, index);
    return Py_NewRef(PyList_GET_ITEM(list, place));
}

static inline bool set_list_item(PyObject *list, CPyTagged index, PyObject *value)
{
    size_t place = index >> 1;
    if (unlikely(index & 1 || place >= (size_t)Py_SIZE(list))) {
        return CPyList_SetItem(list, index, value);
    }
    PyObject *old = PyList_GET_ITEM(list, place);
    PyList_SET_ITEM(list, place, value);
    Py_DECREF(old);
    return true;
}

static inline int is_instance(PyObject *value, PyTypeObject *type)
{
    PyTypeObject *own = Py_TYPE(value);
    return own == type || own->tp_base == type || PyType_IsSubtype(own, type);
}

#undef PyObject_TypeCheck
#define PyObject_TypeCheck is_instance
#undef CPyObject_GetAttr
#define CPyObject_GetAttr(value, name) ({ static Met met; field(&met, value, name); })
#define PyObject_Vectorcall(...) ({ static Met met; call(&met, __VA_ARGS__); })
#define CPyList_GetItem list_item
#define CPyList_GetItemShort list_item
#define CPyList_SetItem set_list_item

#endif
