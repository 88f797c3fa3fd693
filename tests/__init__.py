"""The tests in Python are modules of this package. Run one from the root of the tree:

    /usr/bin/python3 -m tests.integration.cluster.failover_test [Class.test_name]
"""
