cmake_minimum_required(VERSION 4.4)
project(zetcd VERSION 0.15.0 LANGUAGES C DESCRIPTION "Client of zetcd's native protocol")

include(GNUInstallDirs)
find_package(PkgConfig REQUIRED)
pkg_check_modules(ZMQ REQUIRED IMPORTED_TARGET libzmq>=4.3)
set(THREADS_PREFER_PTHREAD_FLAG ON)
find_package(Threads REQUIRED)

option(BUILD_SHARED_LIBS "Make a shared library" ON)
option(ZETCD_TESTS "Make the tests and the driver; a warning is an error" OFF)
option(ZETCD_SANITIZE "Check addresses and undefined behaviour at run time" OFF)
if(NOT CMAKE_BUILD_TYPE AND NOT CMAKE_CONFIGURATION_TYPES)
  set(CMAKE_BUILD_TYPE RelWithDebInfo)
endif()

set(CMAKE_C_STANDARD 23)
set(CMAKE_C_STANDARD_REQUIRED ON)
set(CMAKE_C_EXTENSIONS OFF)
add_compile_definitions(_POSIX_C_SOURCE=200809L)
add_compile_options(-Wall -Wextra -Wshadow -Wstrict-prototypes -Wmissing-prototypes)
if(ZETCD_TESTS)
  set(CMAKE_COMPILE_WARNING_AS_ERROR ON)
endif()
if(ZETCD_SANITIZE)
  add_compile_options(-fsanitize=address,undefined -fno-sanitize-recover=all -fno-omit-frame-pointer)
  add_link_options(-fsanitize=address,undefined)
endif()

# Compiled once: the tests look inside, where the library shows its users nothing.
add_library(zetcd_objects OBJECT
  src/advertised.c src/arena.c src/calls.c src/claims.c src/client.c src/decode.c src/encode.c src/errors.c src/fence.c
  src/keys.c src/lease.c src/listing.c src/log.c src/loss.c src/messages.c src/parts.c src/probe.c src/recipes.c
  src/requests.c src/route.c src/search.c src/session.c src/streams.c src/transport.c)
target_include_directories(zetcd_objects PUBLIC include)
target_link_libraries(zetcd_objects PUBLIC PkgConfig::ZMQ Threads::Threads)
set_target_properties(zetcd_objects PROPERTIES C_VISIBILITY_PRESET hidden POSITION_INDEPENDENT_CODE ON)

add_library(zetcd $<TARGET_OBJECTS:zetcd_objects>)
add_library(zetcd::zetcd ALIAS zetcd)
target_include_directories(zetcd PUBLIC
  $<BUILD_INTERFACE:${CMAKE_CURRENT_SOURCE_DIR}/include> $<INSTALL_INTERFACE:${CMAKE_INSTALL_INCLUDEDIR}>)
target_link_libraries(zetcd PRIVATE PkgConfig::ZMQ Threads::Threads)
# A minor release may enlarge the structs that callers allocate, so a program must not load another one's library.
set_target_properties(zetcd PROPERTIES
  VERSION ${PROJECT_VERSION} SOVERSION ${PROJECT_VERSION_MAJOR}.${PROJECT_VERSION_MINOR})

# The prefix is relative to the file, because `cmake --install --prefix` and CPack choose another one.
file(RELATIVE_PATH PC_PREFIX ${CMAKE_INSTALL_FULL_LIBDIR}/pkgconfig ${CMAKE_INSTALL_PREFIX})
if(BUILD_SHARED_LIBS)
  set(PC_SCOPE .private)
endif()
configure_file(zetcd.pc.in zetcd.pc @ONLY)
install(TARGETS zetcd)
install(FILES include/zetcd.h include/zetcd_messages.h DESTINATION ${CMAKE_INSTALL_INCLUDEDIR})
install(FILES LICENSE DESTINATION ${CMAKE_INSTALL_DATAROOTDIR}/doc/libzetcd)
install(FILES ${CMAKE_CURRENT_BINARY_DIR}/zetcd.pc DESTINATION ${CMAKE_INSTALL_LIBDIR}/pkgconfig)

if(ZETCD_TESTS)
  enable_testing()
  add_subdirectory(tests)
endif()

# Who builds this as a part of something else makes packages of the whole.
if(PROJECT_IS_TOP_LEVEL)
  set(CPACK_GENERATOR DEB)
  set(CPACK_PACKAGE_NAME libzetcd)
  set(CPACK_PACKAGE_CONTACT "the zetcd maintainers")
  set(CPACK_DEBIAN_PACKAGE_SHLIBDEPS ON)
  set(CPACK_DEBIAN_PACKAGE_DEPENDS libzmq3-dev) # zetcd.pc names it.
  set(CPACK_DEBIAN_FILE_NAME DEB-DEFAULT)
  include(CPack)
endif()
