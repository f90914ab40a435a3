# A share gets an earlier start. The partner gets the older readings once and without an alarm, also
# if its site is killed meanwhile.
invite site=acme company=bolt
add_device site=acme device=truck kind=private
add_device site=acme device=freezer kind=private
send_late site=acme device=truck stream=air degrees=-4 hours=5 form=senml
widen_share site=acme device=truck with=bolt kill=no
widen_share site=acme device=freezer with=bolt kill=yes
